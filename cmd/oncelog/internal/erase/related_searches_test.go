package erase

import (
	"slices"
	"testing"
)

func TestLocaleCaseVariants(t *testing.T) {
	for text, want := range map[string][]string{
		"Groß":       {"GROSS"},
		"GROSS":      nil,
		"Yılmaz":     {"YILMAZ"},
		"YILMAZ":     {"yılmaz", "YİLMAZ"},
		"İpek":       {"ipek", "i\u0307\u0307pek"}, // the second is Lithuanian
		"I\u0307pek": {"ipek", "i\u0307\u0307pek"}, // the second is Lithuanian
		"ipek":       {"İPEK"},
		"Ipek":       {"ıpek", "İPEK"},
		"ibrahim":    {"İBRAHİM", "İbrahim"},
		"Γιώργος":    {"ΓΙΩΡΓΟΣ"},
		"Müller":     nil,
		"cus_17":     nil,
	} {
		if got := localeCaseVariants(text); !slices.Equal(got, want) {
			t.Errorf("localeCaseVariants(%q) = %q, want %q", text, got, want)
		}
	}
}
