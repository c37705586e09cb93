package apptest

import (
	"encoding/json"
	"slices"

	"github.com/orderworker/orderworker/internal/jsonmatch"
	"github.com/orderworker/orderworker/testenv/history"
)

// ThenDocument asserts that a stored document matches want. If several partitions have the id,
// include the partition key in want.
func (s *Service) ThenDocument(id, want string) {
	d := s.deployment
	d.t.Helper()

	found, all := s.documents(id)
	if len(found) == 0 {
		d.fatalf("want the document %q, but the container has only %q", id, all)
	}
	if !slices.ContainsFunc(found, func(got string) bool { return jsonmatch.Matches(got, want) }) {
		d.fatalf("want the document %q to have %s, got %s", id, want, found)
	}
}

// ThenNoDocument asserts that no partition has a document with the id.
func (s *Service) ThenNoDocument(id string) {
	s.deployment.t.Helper()
	if found, _ := s.documents(id); len(found) > 0 {
		s.deployment.fatalf("want no document %q, got %s", id, found)
	}
}

// Document decodes the only document with the id into v.
func (s *Service) Document(id string, v any) {
	d := s.deployment
	d.t.Helper()

	found, all := s.documents(id)
	if len(found) != 1 {
		d.fatalf("want one document %q, but the container has %q", id, all)
	}
	if err := json.Unmarshal([]byte(found[0]), v); err != nil {
		d.fatalf("decode the document %q: %v", id, err)
	}
}

// documents returns the bodies of the documents with an id, and the ids of all.
func (s *Service) documents(id string) (found, all []string) {
	s.deployment.t.Helper()

	c := s.container()
	for _, document := range s.Services.Account.Documents(c.database, c.spec.ID) {
		if document.ID == id {
			found = append(found, document.Body)
		}
		if !history.IsManifest(document.ID) {
			all = append(all, document.ID)
		}
	}
	return found, all
}
