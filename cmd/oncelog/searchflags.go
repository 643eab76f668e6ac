package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/producer"
)

// searchFlags select records by their content.
type searchFlags struct {
	Where []string `sep:"none" placeholder:"PLACE=TEXT" help:"Only records with this text at key, header:NAME or body:/POINTER. A TEXT that ends in * matches as a prefix. If you repeat the flag for one place, any of its texts may match; different places must all match."`
	// Contains is a list only so that a second one is refused, instead of replacing the first without a word.
	Contains []string `sep:"none" placeholder:"TEXT" help:"Only records with this text in their key, their value or a header's value, in any letter case. The escapes of JSON and of forms are decoded too."`
}

// searches reports whether any of the flags is given.
func (f *searchFlags) searches() bool { return len(f.Where)+len(f.Contains) > 0 }

// contained returns the text of --contains, or "".
func (f *searchFlags) contained() string { return strings.Join(f.Contains, "") }

func (f *searchFlags) checkSearch() error {
	const maxText = 1 << 10 // as in the server
	f.Contains = slices.Compact(f.Contains)
	switch {
	case len(f.Contains) > 1:
		return errors.New("--contains may be given only once; run the command once for each text")
	case len(f.Contains) == 1 && f.contained() == "":
		return errors.New("--contains is empty")
	case len(f.contained()) > maxText:
		return fmt.Errorf("--contains has more than %d bytes", maxText)
	}
	for _, condition := range f.Where {
		place, text, ok := strings.Cut(condition, "=")
		kind, name, _ := strings.Cut(place, ":")
		switch known := place == "key" || kind == "header" && name != "" || place == "body:" || kind == "body" && strings.HasPrefix(name, "/"); {
		case !ok || !known:
			return fmt.Errorf("--where %q must be key=TEXT, header:NAME=TEXT or body:/POINTER=TEXT, such as body:/type=invoice.*", condition)
		case len(text) > maxText:
			return fmt.Errorf("--where has a text of more than %d bytes", maxText)
		}
	}
	return nil
}

// narrow returns a read of only the selected records.
func (f *searchFlags) narrow(read producer.Read) producer.Read {
	read.Where, read.Contains = producer.Where(f.Where...), f.contained()
	return read
}
