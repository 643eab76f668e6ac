package openapi

// FindingList lists the server's findings, which are the alerts shown on the status page.
type FindingList struct {
	// The number of findings (alerts) that need attention, including any that the list omits. The advance
	// warning `token-expiry` does not count.
	Open int `json:"open" validate:"required" example:"1"`
	// False if the server could not complete all of its checks, so there may be more problems than are listed.
	Complete bool `json:"complete" validate:"required" example:"true"`
	// A human-readable summary of the findings.
	Summary string `json:"summary" validate:"required" example:"1 finding needs attention: out-of-order-sequence in topic \"orders\""`
	// Current and recent problems, the most severe first. The list includes at most 50 about blocked or lagging
	// pushes and consumers, and 64 about producers for each code.
	Findings []Finding `json:"findings" validate:"required"`
}
