// Package compat tests that this version is compatible with every release.
//
// Each directory under testdata is the baseline of one release: its interface in surface.txt, and the
// documents and files that it wrote. A release with pgstore also has postgres.sql, a database that
// it wrote. The one in testdata itself is of the first schema.
// Its directory behaviour holds the results of package programs. Since 3ed6d1f9, examples.zip holds
// its examples, whose tests run in a module of their own against the working tree.
//
// The Go API only grows, so only the newest baseline has api.zip, for tools/apicheck.
//
// The tests run real programs against the emulators, and pgstore against a real server. They have
// the build tag compat. See .github/CONTRIBUTING.md for the make targets.
package compat
