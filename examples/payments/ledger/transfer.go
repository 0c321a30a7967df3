package ledger

import (
	"errors"
	"fmt"
	"regexp"
)

// MaxAmount limits amounts and balances, which count a currency's smallest unit. Every JSON parser
// reads integers up to it exactly, and the sum of two cannot overflow.
const MaxAmount = 1<<53 - 1

var (
	// ErrInvalid says that a request is malformed. Nothing was stored, and its idempotency key is
	// still free.
	ErrInvalid = errors.New("invalid request")
	// ErrConflict says that an earlier, different request has used the idempotency key or the
	// account's ID. Nothing was changed.
	ErrConflict = errors.New("conflict")
	// ErrNotFound says that there is no such account.
	ErrNotFound = errors.New("no such account")
	// ErrBusy says that an account stayed locked, or that too many transfers are waiting.
	ErrBusy = errors.New("an account is busy")
)

// Account holds money. Its balance is its opening balance plus its entries.
type Account struct {
	ID      string `json:"id"`
	Opening int64  `json:"opening_balance"`
	Balance int64  `json:"balance"`
}

// Transfer is a request to move money. Key is its idempotency key, which the client chooses.
type Transfer struct {
	Key    string `json:"key"`
	From   string `json:"from"`
	To     string `json:"to"`
	Amount int64  `json:"amount"`
}

// Receipt is a transfer with its outcome. It is final: the same request gets the same receipt, also
// if that is a refusal.
type Receipt struct {
	Transfer
	Status Status `json:"status"`
}

// Status is the outcome of a transfer.
type Status string

// All but Booked are refusals.
const (
	Booked            Status = "booked"
	UnknownPayer      Status = "unknown_payer"
	UnknownPayee      Status = "unknown_payee"
	InsufficientFunds Status = "insufficient_funds"
	BalanceLimit      Status = "balance_limit" // the payee would have more than MaxAmount
)

var (
	idPattern  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:-]{0,63}$`)
	keyPattern = regexp.MustCompile(`^[!-~]{1,128}$`)
)

// validate refuses all that our schema could reject, so that no batch has to be halved.
func (t Transfer) validate() error {
	switch {
	case !keyPattern.MatchString(t.Key):
		return fmt.Errorf("%w: the idempotency key must be 1 to 128 printable ASCII characters without spaces, such as a UUID", ErrInvalid)
	case !idPattern.MatchString(t.From):
		return invalidID("from")
	case !idPattern.MatchString(t.To):
		return invalidID("to")
	case t.From == t.To:
		return fmt.Errorf("%w: from and to must be different accounts", ErrInvalid)
	case t.Amount < 1 || t.Amount > MaxAmount:
		return fmt.Errorf("%w: amount must be an integer from 1 to %d", ErrInvalid, int64(MaxAmount))
	}
	return nil
}

func invalidID(field string) error {
	return fmt.Errorf("%w: %s must be a letter or digit, followed by up to 63 letters, digits or any of ._:-", ErrInvalid, field)
}
