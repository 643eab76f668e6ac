package kafka

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// If the owner's check counted for others, a stranger could abort the owner's transactions through the same gateway.
func TestVerifiedOwnerIsOnlyOnePrincipalForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var owners verifiedOwners
		errNotTheOwner := errors.New("not the owner")
		refuse := func() error { return errNotTheOwner }
		if err := owners.verify("id", "alice", func() error { return nil }); err != nil {
			t.Fatal(err)
		}

		if err := owners.verify("id", "alice", refuse); err != nil {
			t.Errorf("the owner got %v, want success without another check", err)
		}
		if err := owners.verify("id", "bob", refuse); !errors.Is(err, errNotTheOwner) {
			t.Errorf("another principal got %v, want %v", err, errNotTheOwner)
		}

		time.Sleep(ownerCheckInterval)
		if err := owners.verify("id", "alice", refuse); !errors.Is(err, errNotTheOwner) {
			t.Errorf("after %v, the former owner got %v, want %v", ownerCheckInterval, err, errNotTheOwner)
		}
	})
}
