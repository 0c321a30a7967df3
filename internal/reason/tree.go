package reason

import (
	"fmt"
	"strings"
)

// Split divides err's tree. found has the outermost errors for which is returns true, and rest the
// largest subtrees without such an error.
func Split(err error, is func(error) bool) (found, rest []error) {
	if is(err) {
		return []error{err}, nil
	}
	for _, part := range partsOf(err) {
		foundInPart, restOfPart := Split(part, is)
		found, rest = append(found, foundInPart...), append(rest, restOfPart...)
	}
	if found == nil {
		return nil, []error{err}
	}
	return found, rest
}

func partsOf(err error) []error {
	switch e := err.(type) {
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	case interface{ WrappedErrors() []error }: // the multi-errors of some libraries
		return e.WrappedErrors()
	case interface{ Unwrap() error }:
		return []error{e.Unwrap()}
	case interface{ Hidden() error }: // it hides some matches from package errors
		return []error{e.Hidden()}
	}
	return nil
}

// Without returns err without the matches and the text of the errors in its tree for which is
// returns true. The text that their wrappers have added stays.
func Without(err error, is func(error) bool) error {
	found, rest := Split(err, is)
	text := fmt.Sprint(err)
	for _, e := range found {
		text = strings.Replace(text, fmt.Sprint(e), "", 1)
	}
	return remainder{text, rest}
}

type remainder struct {
	text  string
	parts []error
}

func (e remainder) Error() string   { return e.text }
func (e remainder) Unwrap() []error { return e.parts }
