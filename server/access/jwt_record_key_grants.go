package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/server/internal/jwt"
)

// keepRecordKeyRules keeps a new grant from lifting the [JWT.RecordKey] of another, either by outlasting
// it, or by turning its subjects into a service.
func (g *Grant) keepRecordKeyRules(grants []Grant, now time.Time) error {
	if !g.letsJWTsProduce() {
		return nil
	}

	var templates []string
	for i := range grants {
		other := &grants[i]
		if !other.letsJWTsProduce() || other.isExpired(now) || other.JWT.Issuer != g.JWT.Issuer {
			continue
		}

		switch {
		case g.turnsSubjectsIntoService(other):
			return fmt.Errorf("this grant would turn all subjects of the grant %s into one service, despite its "+
				"--record-key; leave out --name, or add a --require that only your service meets", other.ID)
		case other.turnsSubjectsIntoService(g):
			return fmt.Errorf("the grant %s treats the same JWTs as one service, and --record-key is for "+
				"subjects; first replace it with a grant that has a --require that only your service meets", other.ID)
		case other.JWT.RecordKey != "" && other.coversAllTopicsOf(g):
			templates = append(templates, other.JWT.RecordKey)
		}
	}

	// The grant probably replaces the other, whose rule would end with it.
	if templates = slices.Compact(templates); g.isForSubjects() && g.JWT.RecordKey == "" && len(templates) == 1 {
		g.JWT = new(*g.JWT)
		g.JWT.RecordKey = templates[0]
	}
	return nil
}

func (g *Grant) letsJWTsProduce() bool {
	return g.JWT != nil && g.permissions().scopes().includesOneOf(Produce)
}

// turnsSubjectsIntoService reports whether g has a name, and lets all subjects of strict, a grant of the same issuer,
// write to one of the topics for which that prescribes a record key. Other signing keys do not set a service apart,
// because they may be the subjects' next ones.
func (g *Grant) turnsSubjectsIntoService(strict *Grant) bool {
	if g.isForSubjects() || strict.JWT.RecordKey == "" || !g.acceptsAllSubjectsOf(strict) {
		return false
	}

	return slices.ContainsFunc(g.producePrefixes(), func(a string) bool {
		return slices.ContainsFunc(strict.producePrefixes(), func(b string) bool { return jwt.MayShareTopics(a, b) })
	})
}

// acceptsAllSubjectsOf reports whether g asks for no claim that other, a grant of the same issuer, does not.
func (g *Grant) acceptsAllSubjectsOf(other *Grant) bool {
	isFurtherCondition := func(c string) bool { return c != "sub=*" && !slices.Contains(other.JWT.Require, c) }
	return g.JWT.Audience == other.JWT.Audience && !slices.ContainsFunc(g.JWT.Require, isFurtherCondition)
}

// coversAllTopicsOf reports whether g allows appends wherever other does.
func (g *Grant) coversAllTopicsOf(other *Grant) bool {
	for _, prefix := range other.producePrefixes() {
		if !slices.ContainsFunc(g.producePrefixes(), func(own string) bool { return strings.HasPrefix(prefix, own) }) {
			return false
		}
	}
	return true
}
