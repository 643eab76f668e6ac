package jwt

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"
)

const (
	// refreshInterval bounds how long a withdrawn key stays in use while its provider can be reached.
	refreshInterval = 5 * time.Minute
	retryInterval   = 5 * time.Second
	// MinFetchPause is the least time between two fetches. Anybody can cause one, by sending a forged token.
	MinFetchPause = 2 * time.Second
	// maxFetchWait is how long a request waits for keys.
	maxFetchWait = MinFetchPause + fetchTimeout
)

// ErrKeysUnavailable means that a token may be valid, but that the keys which would show it cannot be fetched.
var ErrKeysUnavailable = errors.New("the token cannot be checked, because the keys of its issuer cannot be fetched")

// A Source has the current keys of an issuer. It is safe for concurrent use.
type Source struct {
	state atomic.Pointer[sourceState] // only the goroutine that fetches the keys replaces it

	// The other fields are zero if the keys are fixed.
	wake    chan struct{}   // asks for a fetch
	running context.Context // cancelled by Stop
	stop    context.CancelFunc
}

// sourceState is what a [Source] knows after a fetch. It is immutable.
type sourceState struct {
	keys *keySet
	// currentAt is when the last successful fetch began. A key that was published earlier is in the set.
	currentAt time.Time
	outage    Outage
	replaced  chan struct{} // closed when the next fetch has ended
}

// An Outage describes a series of failed fetches. It is zero if the last fetch has succeeded.
type Outage struct {
	Since    time.Time
	Failures int
	Err      error // of the last fetch
}

// FixedSource returns a source whose keys never change. They must have passed [PublicKey.Check].
func FixedSource(keys []PublicKey) *Source {
	s := &Source{}
	s.state.Store(&sourceState{keys: new(keySet).successor(keys)})
	return s
}

// StartSource returns at once, and keeps fetching the keys in the background until [Source.Stop] is called.
func StartSource(a Address, log *slog.Logger) *Source {
	return startSource(a.Fetch, log.With(slog.String("issuer", a.Issuer)))
}

type fetchFunc func(context.Context) ([]PublicKey, error)

func startSource(fetch fetchFunc, log *slog.Logger) *Source {
	s := &Source{wake: make(chan struct{}, 1)}
	s.running, s.stop = context.WithCancel(context.Background())
	s.state.Store(&sourceState{keys: &keySet{}, replaced: make(chan struct{})})

	go func() {
		for s.running.Err() == nil {
			interval := refreshInterval
			if s.refresh(s.running, fetch, log) != nil {
				interval = retryInterval
			}
			s.sleep(MinFetchPause, nil)
			s.sleep(interval-MinFetchPause, s.wake)
		}
	}()
	return s
}

// Stop ends the fetches of a source from [StartSource].
func (s *Source) Stop() { s.stop() }

// Outage reports whether the keys could be fetched at the last attempt.
func (s *Source) Outage() Outage { return s.state.Load().outage }

func (s *Source) currentKeys() *keySet { return s.state.Load().keys }

func (s *Source) sleep(d time.Duration, wake <-chan struct{}) {
	select {
	case <-s.running.Done():
	case <-wake:
	case <-time.After(d):
	}
}

// refresh fetches the keys once. If that fails, the last ones stay in use.
func (s *Source) refresh(ctx context.Context, fetch fetchFunc, log *slog.Logger) error {
	// This fetch also serves those who have asked for one during the pause.
	began := time.Now()
	select {
	case <-s.wake:
	default:
	}

	keys, err := fetch(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	old := s.state.Load()
	next := *old
	next.replaced = make(chan struct{})
	switch {
	case err == nil:
		if old.outage.Err != nil {
			log.InfoContext(ctx, "the issuer's keys can be fetched again")
		}
		next.keys, next.currentAt, next.outage = old.keys.successor(keys), began, Outage{}
	case old.outage.Err == nil:
		log.WarnContext(ctx, "cannot fetch the issuer's keys", slog.Any("error", err))
		next.outage = Outage{Since: began, Failures: 1, Err: err}
	default:
		next.outage = Outage{Since: old.outage.Since, Failures: old.outage.Failures + 1, Err: err}
	}

	s.state.Store(&next)
	old.keys.withdrawKeysMissingFrom(next.keys)
	close(old.replaced)
	return err
}

// awaitOtherKeys is for a request that arrived at the given time, and for which the keys in tried did not suffice. It
// returns true as soon as the source has other keys, and false once it is certain that the issuer has no others.
//
// Only a fetch that began after the request's arrival makes that certain. An earlier one may have missed a new key, which
// can even have the ID of an old one, and a client takes the refusal of its token as final.
func (s *Source) awaitOtherKeys(ctx context.Context, tried *keySet, arrival time.Time) (bool, error) {
	if s.wake == nil {
		return false, nil
	}

	timeout := time.NewTimer(time.Until(arrival.Add(maxFetchWait)))
	defer timeout.Stop()
	for {
		state := s.state.Load()
		if state.keys != tried {
			return true, nil
		}
		if state.currentAt.After(arrival) {
			return false, nil
		}

		select {
		case s.wake <- struct{}{}:
		default:
		}
		if state.outage.Err != nil {
			return false, ErrKeysUnavailable // the fetch will most likely fail again, so do not hold the request
		}

		select {
		case <-state.replaced:
		case <-timeout.C:
			return false, ErrKeysUnavailable
		case <-s.running.Done():
			return false, ErrKeysUnavailable
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// FindKey returns the key with a fingerprint, or nil if the issuer has withdrawn it. Another server may have seen the
// key first, so it waits for a fetch if necessary, and can fail with [ErrKeysUnavailable].
func (s *Source) FindKey(ctx context.Context, fingerprint string) (*Key, error) {
	arrival := time.Now()
	for {
		keys := s.currentKeys()
		if key := keys.find(fingerprint); key != nil {
			return key, nil
		}
		if hasOthers, err := s.awaitOtherKeys(ctx, keys, arrival); !hasOthers {
			return nil, err
		}
	}
}
