package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/oncelog/oncelog/producer"
)

// completionCmd prints a script that lets a shell call [completeCmd].
type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

func (completionCmd) Help() string {
	return `Put one of these into your shell's start-up file, ~/.bashrc, ~/.zshrc or ~/.config/fish/config.fish:

	source <(oncelog completion bash)
	source <(oncelog completion zsh)
	oncelog completion fish | source`
}

func (c *completionCmd) Run(std *stdio) error {
	_, err := fmt.Fprintln(verbatim(std.out), map[string]string{
		"bash": `_oncelog() {
	mapfile -t COMPREPLY < <(oncelog complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -o default -F _oncelog oncelog`,
		"zsh": `_oncelog() {
	local found=(${(f)"$(oncelog complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)"})
	(( $#found )) && compadd -- $found || _files
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
compdef _oncelog oncelog`,
		"fish": `complete -c oncelog -a '(oncelog complete -- (commandline -opc)[2..] (commandline -ct) 2>/dev/null)'`,
	}[c.Shell])
	return err
}

type completeCmd struct {
	Words []string `arg:"" optional:""`
	remote
}

func (c *completeCmd) Run(ctx context.Context, std *stdio, app *kong.Kong, client *producer.Client) error {
	if len(c.Words) == 0 {
		return nil
	}
	before, last := c.Words[:len(c.Words)-1], c.Words[len(c.Words)-1]
	node, arguments := app.Model.Node, 0
	var value *kong.Value // the flag's value that the next word is
	for _, word := range before {
		switch {
		case value != nil:
			value = nil
		case strings.HasPrefix(word, "-"):
			value = valueOf(node, word)
		default:
			arguments++
			for _, child := range node.Children {
				if child.Name == word {
					node, arguments = child, 0
				}
			}
		}
	}
	var words []string
	switch {
	case value == nil && strings.HasPrefix(last, "-"):
		for _, f := range slices.Concat(node.AllFlags(true)...) {
			words = append(words, "--"+f.Name)
		}
	case value == nil && arguments < len(node.Positional):
		value = node.Positional[arguments]
	case value == nil:
		for _, child := range node.Children {
			if !child.Hidden {
				words = append(words, child.Name)
			}
		}
	}
	if value != nil {
		words = possible(ctx, value, client)
	}
	words = slices.DeleteFunc(words, func(word string) bool { return word == "" || !strings.HasPrefix(word, last) })
	for _, word := range words {
		if _, err := fmt.Fprintln(std.out, word); err != nil {
			return err
		}
	}
	return nil
}

// valueOf is the value that follows a flag, or nil for flags without one.
func valueOf(node *kong.Node, word string) *kong.Value {
	for _, f := range slices.Concat(node.AllFlags(false)...) {
		if !f.IsBool() && (word == "--"+f.Name || word == "-"+string(f.Short)) {
			return f.Value
		}
	}
	return nil
}

// possible lists the possible values of enums and the existing topics.
func possible(ctx context.Context, v *kong.Value, client *producer.Client) (words []string) {
	if v.Name != "topic" {
		return v.EnumSlice()
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	topics, _ := topicsOf(ctx, client, "") // without a server there are none
	for i := range topics {
		words = append(words, topics[i].Name)
	}
	return words
}
