package main

import (
	"testing"

	"github.com/orderworker/orderworker/internal/fixture/role"
	"github.com/orderworker/orderworker/worker/app/apptest"
)

func TestProgram_RunsUnderTheDeployedRole(t *testing.T) {
	t.Parallel()
	env := apptest.Start(t, nil, "WORKER_PARTITION=property:accountId")
	env.Put(`{"id":"acc-1","pk":"acc-1","balance":100,"debits":0}`)
	send(env, "d", 2, 10)

	role.Verify(t, env, program, role.BuiltInRole)
}
