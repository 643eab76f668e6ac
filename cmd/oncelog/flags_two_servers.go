package main

import (
	"cmp"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/endpoint"
	"github.com/oncelog/oncelog/producer"
)

// A serverPair holds the connections of copy or relay to the servers <from> and <to>.
type serverPair struct {
	from, to       cli.ConnectionFlags
	source, target *producer.Client
}

// newServerPair creates both clients. They share the credentials, unless the target has a token file of its own.
func newServerPair(fromURL, toURL string, credentials cli.CredentialFlags, toTokenFile string) (*serverPair, error) {
	p := &serverPair{
		from: cli.ConnectionFlags{URL: fromURL, CredentialFlags: credentials},
		to:   cli.ConnectionFlags{URL: toURL, CredentialFlags: credentials},
	}
	p.to.TokenFile = cmp.Or(toTokenFile, credentials.TokenFile)

	var err error
	if p.source, err = p.from.NewClientForArgument("<from>"); err != nil {
		return nil, err
	}
	if p.target, err = p.to.NewClientForArgument("<to>"); err != nil {
		return nil, err
	}
	return p, nil
}

// isEnvironmentTokenExpired reports whether the server that has returned err gets a token that nothing can renew, and
// has refused it as expired.
func (p *serverPair) isEnvironmentTokenExpired(err error) bool {
	if endpoint.IsFromTarget(err) {
		return p.to.IsEnvironmentTokenExpired(err)
	}
	return p.from.IsEnvironmentTokenExpired(err)
}
