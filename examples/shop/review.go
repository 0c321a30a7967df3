package shop

import (
	"context"
	"database/sql"
	"errors"
)

// Schema belongs in your migrations. It suits PostgreSQL and SQLite.
const Schema = `CREATE TABLE review (customer TEXT, form TEXT, item TEXT NOT NULL, stars INT NOT NULL, PRIMARY KEY (customer, form))`

// Review is a filled form. Form is a hidden field, which gets a new rand.Text() whenever the empty
// form is shown. Customer comes from the session.
type Review struct {
	Customer, Form, Item string
	Stars                int
}

// These errors refuse a review. After any other it may have been stored, and may be sent again.
var (
	ErrInvalid   = errors.New("a review needs a customer, a form, an item and one to five stars")
	ErrSentTwice = errors.New("this form has been sent before")
)

// Submit stores a review once. It needs no lock, because the key is stored together with the data.
func Submit(ctx context.Context, db *sql.DB, r Review) error {
	if r.Customer == "" || r.Form == "" || r.Item == "" || r.Stars < 1 || r.Stars > 5 {
		return ErrInvalid // the key stays free for the corrected form
	}
	result, err := db.ExecContext(ctx, `INSERT INTO review (customer, form, item, stars) VALUES ($1, $2, $3, $4)
		ON CONFLICT (customer, form) DO NOTHING`, r.Customer, r.Form, r.Item, r.Stars)
	if err != nil {
		return err
	}
	if added, err := result.RowsAffected(); err != nil || added > 0 {
		return err
	}
	return ErrSentTwice
}
