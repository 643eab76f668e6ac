package openapi

// FindingList has the findings of the status page.
type FindingList struct {
	// How many findings need attention, including those that are not listed.
	Open int `json:"open" validate:"required" example:"1"`
	// false: the server could not look at everything, so more may need attention.
	Complete bool `json:"complete" validate:"required" example:"true"`
	// The result in words.
	Summary string `json:"summary" validate:"required" example:"1 finding needs attention: out-of-order-sequence in orders"`
	// Current and recent problems, the worst first. At most 50 are about pushes and consumers that are held up.
	Findings []Finding `json:"findings" validate:"required"`
}
