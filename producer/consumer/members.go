package consumer

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// newWorkerNames returns the names of a process's workers, which are numbered from a random start. A claim ends all
// leases of its name, so two processes with the same names would take each other's partitions without end.
func newWorkerNames(member string, workers int) []string {
	first := 1000 * (1 + rand.Int64N(1_000_000_000))

	names := make([]string, workers)
	for i := range names {
		names[i] = member + "-" + strconv.FormatInt(first+int64(i), 10)
	}
	return names
}

// memberNames tracks the group member names under which a worker holds its leases. A request under a name first
// ends all leases of that name, so a name is used again only when the worker has finished with all of them.
type memberNames struct {
	worker    string          // the first name; the others add ".1", ".2" and so on
	leases    map[string]int  // how many leases the worker still uses, by name
	inRequest map[string]bool // the names that have a claim or a release in flight
	toRelease []string        // the names that must be released as a whole once they are unused
}

func newMemberNames(worker string) *memberNames {
	return &memberNames{worker: worker, leases: map[string]int{}, inRequest: map[string]bool{}}
}

// nameWithoutLeases returns a name that never claims, so a request under it ends only the leases that it lists.
func (m *memberNames) nameWithoutLeases() string { return m.worker + ".0" }

// isOurs reports whether name is one that this worker may use.
func (m *memberNames) isOurs(name string) bool {
	suffix, hasPrefix := strings.CutPrefix(name, m.worker+".")
	_, err := strconv.ParseUint(suffix, 10, 32)
	return name == m.worker || hasPrefix && err == nil
}

func (m *memberNames) isInRequest(name string) bool { return m.inRequest[name] }

func (m *memberNames) isUnused(name string) bool { return m.leases[name] == 0 && !m.inRequest[name] }

// beginClaim returns the name for a new claim. It prefers one that is due for release, which saves a request.
func (m *memberNames) beginClaim() string {
	if name, ok := m.beginRelease(); ok {
		return name
	}

	name := m.worker
	for n := 1; !m.isUnused(name); n++ {
		name = m.worker + "." + strconv.Itoa(n)
	}
	m.inRequest[name] = true
	return name
}

// beginRelease returns a name that is due for release, if there is one.
func (m *memberNames) beginRelease() (name string, ok bool) {
	i := slices.IndexFunc(m.toRelease, m.isUnused)
	if i < 0 {
		return "", false
	}

	name = m.toRelease[i]
	m.toRelease = slices.Delete(m.toRelease, i, i+1)
	m.inRequest[name] = true
	return name, true
}

// endRequest records that the claim or release under a name has returned.
func (m *memberNames) endRequest(name string) { delete(m.inRequest, name) }

func (m *memberNames) addLease(name string) { m.leases[name]++ }

func (m *memberNames) removeLease(name string) {
	if m.leases[name]--; m.leases[name] == 0 {
		delete(m.leases, name)
	}
}

// releaseWhenUnused schedules the release of all that a name holds, including leases that the worker does not know of.
func (m *memberNames) releaseWhenUnused(name string) {
	if !slices.Contains(m.toRelease, name) {
		m.toRelease = append(m.toRelease, name)
	}
}

func (m *memberNames) hasPendingReleases() bool { return len(m.toRelease) > 0 }
