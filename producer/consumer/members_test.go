package consumer

import "testing"

// A request under a name ends all its leases, so another worker would get records that this one is still handling.
func TestNameIsNotReleasedOrReusedBeforeItsLastLeaseEnds(t *testing.T) {
	names := newMemberNames("w")
	shared := names.beginClaim()
	names.endRequest(shared)
	names.addLease(shared)
	names.addLease(shared)

	names.removeLease(shared)
	names.releaseWhenUnused(shared)
	if name, ok := names.beginRelease(); ok {
		t.Errorf("%q is released while it has a lease, want no release", name)
	}
	if name := names.beginClaim(); name == shared {
		t.Errorf("a claim uses %q while it has a lease, want another name", name)
	}

	names.removeLease(shared)
	if name, _ := names.beginRelease(); name != shared {
		t.Errorf("after the last lease, %q is released, want %q", name, shared)
	}
}
