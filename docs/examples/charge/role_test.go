package main

import (
	"testing"

	"github.com/orderworker/orderworker/internal/fixture/role"
)

func TestProgram_RunsUnderTheDeployedRole(t *testing.T) {
	t.Parallel()
	env, p := newShop(t, newFakeProvider(t, true))
	env.Send("c-1", `{"card":"4242","amount":4000}`)

	role.Verify(t, env, p, role.BuiltInRole)
}
