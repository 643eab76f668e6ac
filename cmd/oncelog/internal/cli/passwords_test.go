package cli

import "testing"

func TestURLsAreShownWithoutTheirPasswords(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"http://anna:secret@log.test:81/log":    "http://anna:xxxxx@log.test:81/log",
		"http://anna:12/secret@log.test":        "http://anna:xxxxx@log.test",
		"http://anna:/secret@log.test":          "http://anna:xxxxx@log.test",
		"http://anna:se@cr/et@log.test":         "http://anna:xxxxx@log.test",
		"http://anna@shop.test:secret@[::1]:81": "http://anna@shop.test:xxxxx@[::1]:81",
		"http://anna@log.test:81":               "http://anna@log.test:81",
		"https://log.test/@team":                "https://log.test/@team",
		"http://[::1]/@team":                    "http://[::1]/@team",
	} {
		flags := ConnectionFlags{URL: url}
		if got, want := flags.DisplayURL(), ShellQuote(want); got != want {
			t.Errorf("%s is shown as %q, want %q", url, got, want)
		}
	}
}

func TestSuggestedCommandsKeepAnAtSignInThePath(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"http://log.test:81/@team":          "http://log.test:81/@team",
		"http://anna:secret@log.test/@team": "http://anna:xxxxx@log.test/@team",
		`"http://anna:secret@log.test"`:     `"http://anna:xxxxx@log.test"`,
	} {
		flags := ConnectionFlags{URL: url}
		if got, want := flags.FormatURLFlag(), " --url "+ShellQuote(want); got != want {
			t.Errorf("%s is suggested as %q, want %q", url, got, want)
		}
	}
}

func TestTextBetweenURLsIsNoPassword(t *testing.T) {
	t.Parallel()
	const message = "http://log.test:81 has no record of anna@shop.test"
	if got := HidePasswords(message); got != message {
		t.Errorf("got %q, want %q", got, message)
	}
}
