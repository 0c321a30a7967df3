package fencesqltest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/fencesql"
	"github.com/stretchr/testify/require"
)

// newRole connects as a user without permissions. It is named after the database, because a
// server's databases share their users.
func (s *site) newRole() (name string, db database) {
	name = s.server.Name
	if s.dialect == fencesql.MySQL {
		s.exec("CREATE USER %s@'127.0.0.1'", name)
		s.exec("GRANT ALL ON wallet TO %s@'127.0.0.1'", name)
		return name + "@'127.0.0.1'", s.open(strings.Replace(s.dsn, "root@", name+"@", 1))
	}
	s.exec("CREATE ROLE %s LOGIN", name)
	s.exec("GRANT ALL ON wallet TO %s", name)
	return name, s.open(strings.Replace(s.dsn, "postgres@", name+"@", 1))
}

const countTables = "SELECT count(*) FROM pg_tables WHERE tablename = 'redlock_fence'"

// By default PostgreSQL searches the schema with the role's name first, and then public.
func TestCreateTableFindsATableInALaterSchema(t *testing.T) {
	on(t, []backend{onPgx, onPq, onBun}, func(t *testing.T, s *site) {
		role, db := s.newRole()
		s.exec("CREATE SCHEMA AUTHORIZATION %s", role)
		store := s.newStore(db)

		require.ErrorContains(t, store.CreateTable(t.Context()), "grant SELECT, INSERT and UPDATE")
		s.exec("GRANT SELECT, INSERT, UPDATE ON redlock_fence TO %s", role)
		s.exec("REVOKE USAGE ON SCHEMA public FROM PUBLIC")
		require.ErrorContains(t, store.CreateTable(t.Context()), "it exists in schema public", "a table that the role cannot see")
		if s.driver == onPgx.driver { // it passes the setting on as it is typed
			quoted := s.open(s.dsn + "&user=" + role + "&search_path=%22$user%22,%22public%22")
			require.ErrorContains(t, s.newStore(quoted).CreateTable(t.Context()), "it exists in schema public")
		}
		require.ErrorContains(t, s.newStore(db, fencesql.WithTable("public.redlock_fence")).CreateTable(t.Context()), "USAGE on its schema")
		s.exec("GRANT USAGE ON SCHEMA public TO PUBLIC")
		require.NoError(t, store.CreateTable(t.Context()))
		require.EqualValues(t, 1, s.number(countTables), "a second table")

		former := s.own(resource)
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		require.ErrorIs(t, store.Tx(former, forbidden(t)), fencesql.ErrStale)
	})
}

// The second service has a role and a schema of its own, and shares the wallet with the first.
func TestCreateTableMakesNoSecondTableUnlessItsSchemaIsNamed(t *testing.T) {
	onEach(t, []backend{onPgx, onPq, onBun, onMariaDB}, func(t *testing.T, s *site) {
		role, db := s.newRole()
		first, own := "public", s.server.Name+"_second"
		if s.dialect == fencesql.MySQL {
			first = s.server.Name
			s.exec("CREATE DATABASE %s", own)
			defer s.exec("DROP DATABASE %s", own)
			s.exec("GRANT ALL ON %s.* TO %s", own, role)
			s.exec("GRANT SELECT ON %s.* TO %s", first, role)
			db = s.open(strings.NewReplacer("root@", first+"@", "/"+first, "/"+own).Replace(s.dsn))
		} else {
			s.exec("CREATE SCHEMA %s AUTHORIZATION %s", own, role)
			s.exec("ALTER ROLE %s SET search_path = %s", role, own)
		}
		err := s.newStore(db).CreateTable(t.Context())
		require.ErrorContains(t, err, fmt.Sprintf(`pass WithTable("%s.redlock_fence")`, first), "a second table")
		require.ErrorContains(t, err, "roles_test.go:")
		require.ErrorContains(t, s.newStore(db).Tx(s.own(resource), forbidden(t)), "is missing")

		s.exec("GRANT SELECT, INSERT, UPDATE ON redlock_fence TO %s", role)
		shared, former := s.newStore(db, fencesql.WithTable(first+".redlock_fence")), s.own(resource)
		require.NoError(t, shared.CreateTable(t.Context()))
		require.NoError(t, s.store.Tx(s.own(resource), nothing))
		require.ErrorIs(t, shared.Tx(former, forbidden(t)), fencesql.ErrStale)

		require.NoError(t, s.newStore(db, fencesql.WithTable(own+".redlock_fence")).CreateTable(t.Context()))
		require.NoError(t, errors.Join(s.newStore(db).CreateTable(t.Context()), s.store.CreateTable(t.Context())), "both tables exist")
	})
}

func TestAnAdministratorOfMariaDBCreatesATableForEachApplication(t *testing.T) {
	on(t, []backend{onMariaDB}, func(t *testing.T, s *site) {
		other := s.open(s.create(t).DSN())
		require.NoError(t, s.newStore(other).CreateTable(t.Context()))
	})
}

func TestServicesThatStartTogetherMakeOneTable(t *testing.T) {
	on(t, []backend{onPgx}, func(t *testing.T, s *site) {
		var services []database
		for i := range 4 {
			s.exec("CREATE SCHEMA service%d", i)
			services = append(services, s.open(fmt.Sprintf("%s&search_path=service%d&default_transaction_isolation=serializable", s.dsn, i)))
		}
		for round := range 10 {
			name := fmt.Sprint("fence", round)
			var results []func() error
			for _, db := range services {
				store := s.newStore(db, fencesql.WithTable(name))
				results = append(results, background(func() error { return store.CreateTable(t.Context()) }))
			}
			for _, result := range results {
				if err := result(); err != nil {
					require.ErrorContains(t, err, "it exists in schema service")
				}
			}
			require.EqualValues(t, 1, s.number("SELECT count(*) FROM pg_tables WHERE tablename = '"+name+"'"), "a second table")
		}
	})
}

func TestCreateTableFindsATableInAnAttachedDatabase(t *testing.T) {
	on(t, []backend{onSQLite}, func(t *testing.T, s *site) {
		db := s.open(":memory:")
		db.SetMaxOpenConns(1)
		_, err := db.Exec("ATTACH ? AS shared", s.dsn)
		require.NoError(t, err)
		require.NoError(t, s.newStore(db).CreateTable(t.Context()))
		require.NoError(t, s.newStore(db).Tx(s.own(resource), nothing))
		require.EqualValues(t, 1, s.number("SELECT count(*) FROM redlock_fence"), "a second table")
	})
}

func TestAMissingPermissionSaysWhatToGrant(t *testing.T) {
	on(t, direct, func(t *testing.T, s *site) {
		role, db := s.newRole()
		store := s.newStore(db)
		require.ErrorContains(t, s.newStore(db, fencesql.WithTable("other")).CreateTable(t.Context()), "grant")
		for _, permission := range []string{"SELECT", "INSERT", "UPDATE"} {
			require.ErrorContains(t, store.Tx(s.own(resource), forbidden(t)), "grant SELECT, INSERT and UPDATE on table", permission)
			s.exec("GRANT %s ON redlock_fence TO %s", permission, role)
		}
		require.NoError(t, store.CreateTable(t.Context()))
		require.NoError(t, store.Tx(s.own(resource), add(1)))

		s.age()
		_, err := store.Prune(t.Context(), time.Hour)
		require.ErrorContains(t, err, "DELETE for Prune")
	})
}

// MariaDB does not tell a user without permissions that the table is missing, and refuses to grant
// them on a missing table.
func TestTheAdviceForAMissingTableWithoutPermissionsWorks(t *testing.T) {
	on(t, []backend{onPgx, onMariaDB}, func(t *testing.T, s *site) {
		role, db := s.newRole()
		store := s.newStore(db, fencesql.WithTable("other"))
		require.ErrorContains(t, store.CreateTable(t.Context()), "add Store.CreateTableSQL to your migrations")
		s.exec("%s", store.CreateTableSQL())
		require.ErrorContains(t, store.CreateTable(t.Context()), "grant SELECT, INSERT and UPDATE")
		s.exec("GRANT SELECT, INSERT, UPDATE ON other TO %s", role)
		require.NoError(t, store.CreateTable(t.Context()))
		require.NoError(t, store.Tx(s.own(resource), add(1)))
	})
}
