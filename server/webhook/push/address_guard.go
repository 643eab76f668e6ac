package push

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"time"
)

// Guard prevents server-side request forgery (SSRF). It restricts push subscriptions to public IP addresses, so
// that a topic's administrator cannot reach the server's private network. The zero value allows only public
// addresses, and only over https.
type Guard struct {
	// Allow lists additional networks that push subscriptions may connect to. Plain http is permitted only for
	// these networks.
	Allow []netip.Prefix
	// Resolve looks up a host name, and Dial connects to an IP address and port. If nil, they default to the
	// resolver and dialer of package net.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// RefusedError is the error for a target address that a [Guard] does not allow.
type RefusedError struct{ host, reason string }

func (e *RefusedError) Error() string {
	return e.host + " " + e.reason + "; the server's flag --push-allow can allow it"
}

func mustParsePrefixes(all ...string) (out []netip.Prefix) {
	for _, p := range all {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

var (
	// specialPurposeRanges lists the non-public ranges from IANA's special-purpose address registries, plus the
	// multicast and reserved IPv4 ranges.
	specialPurposeRanges = mustParsePrefixes(
		"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
		"192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24",
		"224.0.0.0/3",
		"2001::/23", "2001:db8::/32", "3fff::/20",
	)
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	nat64      = netip.MustParsePrefix("64:ff9b::/96")
	sixToFour  = netip.MustParsePrefix("2002::/16")
)

// unwrapEmbeddedIPv4 returns the IPv4 address inside a NAT64, 6to4 or IPv4-mapped address. It returns any other
// address unchanged.
func unwrapEmbeddedIPv4(a netip.Addr) netip.Addr {
	switch b := a.As16(); {
	case nat64.Contains(a):
		return netip.AddrFrom4([4]byte(b[12:]))
	case sixToFour.Contains(a):
		return netip.AddrFrom4([4]byte(b[2:6]))
	}
	return a.Unmap()
}

func containsAddress(networks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (g *Guard) checkAddress(a netip.Addr, secure bool) error {
	a = a.WithZone("") // netip.Prefix.Contains never matches an address that has an IPv6 zone
	switch to := unwrapEmbeddedIPv4(a); {
	case containsAddress(g.Allow, a) || containsAddress(g.Allow, to):
		return nil
	case containsAddress(specialPurposeRanges, to) || !to.Is4() && !globalIPv6.Contains(to):
		return &RefusedError{a.Unmap().String(), "is not a public address"}
	case !secure:
		return &RefusedError{a.Unmap().String(), "may be reached only over https"}
	}
	return nil
}

// numericHostPattern matches hosts such as 127.1 or 0x7f000001, which some resolvers interpret as IP addresses.
var numericHostPattern = regexp.MustCompile(`(?i)(^|\.)(\d+|0x[0-9a-f]*)\.?$`)

// checkURL rejects a URL whose host is a literal IP address that is not allowed. Host names are checked later,
// when they are dialed.
func (g *Guard) checkURL(u *url.URL) error {
	host := u.Hostname()
	if a, err := netip.ParseAddr(host); err == nil {
		return g.checkAddress(a, u.Scheme == "https")
	}
	if numericHostPattern.MatchString(host) {
		return &RefusedError{host, "must be written as four decimal numbers, and be public"}
	}
	return nil
}

// perAddressDialTimeout is how long to wait for a connection to one of a host's IP addresses before trying the
// next.
const perAddressDialTimeout = 3 * time.Second

// dial resolves a host, and connects to one of its allowed addresses. It dials the IP address that it has
// checked instead of the name, which defeats DNS rebinding.
func (g *Guard) dial(ctx context.Context, network, address string, secure bool) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	allowed, err := g.resolveAllowedAddresses(ctx, host, secure)
	if err != nil {
		return nil, err
	}

	dial := g.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}

	var first error
	for i, a := range allowed {
		limit := perAddressDialTimeout
		if i == len(allowed)-1 {
			limit = connectTimeout
		}

		limited, cancel := context.WithTimeout(ctx, limit)
		conn, err := dial(limited, network, net.JoinHostPort(a.Unmap().String(), port))
		cancel()
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// resolveAllowedAddresses returns the IP addresses of host that the guard allows, or an error if there are
// none.
func (g *Guard) resolveAllowedAddresses(
	ctx context.Context, host string, secure bool,
) (allowed []netip.Addr, err error) {
	a, err := netip.ParseAddr(host)
	all := []netip.Addr{a}
	switch {
	case err == nil:
	case g.Resolve != nil:
		all, err = g.Resolve(ctx, host)
	default:
		all, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	if err != nil {
		return nil, err
	}

	for _, a := range all {
		if refused := g.checkAddress(a, secure); refused != nil {
			err = cmp.Or(err, refused)
		} else {
			allowed = append(allowed, a)
		}
	}
	if len(allowed) == 0 {
		return nil, cmp.Or(err, error(&net.DNSError{Err: "no address", Name: host, IsNotFound: true}))
	}
	return allowed, nil
}
