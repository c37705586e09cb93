// Package deadlettercmd is the deadletter command: its flags, help and output. The rules for
// verdicts and actions belong to the review, which a [Host] opens.
package deadlettercmd

import (
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/ops/journal"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
)

// New returns the deadletter command.
func New(h Host) *cobra.Command {
	c := cli.NewParent("deadletter", "Inspect and resolve dead letters")
	c.Long = `Inspect and resolve dead letters.

Each dead letter gets a verdict that states whether it was applied. list, show, diff, export, plan
and log are read-only. Actions need a --reason and are journalled in the store. A dead letter is
archived first, and removed only once the outcome is known.

The commands need permission to receive from the entity and to read, query and add to the store.
Resubmitting also needs permission to send, and nothing needs the Manage right. Unset settings come
from the consumer manifest.

To reach one dead letter, an action briefly locks all earlier ones, so another operator may have to
wait for it.

If dead letters are forwarded to another queue, name that queue and add --forwarded. An action there
spends one delivery of every earlier message, so use one plan or work from the front of the queue.
It is refused if it would spend another message's last delivery, and so is every resubmit.`
	c.Example = h.ExpandName(`  {program} deadletter list
  {program} deadletter show 17
  {program} deadletter reprocess 17 --reason "ticket 4711"`)

	h.BindSettings(c.PersistentFlags())
	c.PersistentFlags().
		Bool("forwarded", false, "review dead letters that other entities forward to this queue")
	c.PersistentFlags().StringArray("moved-from", nil,
		"accept dead letters that name this `location` of the store, after its data was moved or restored")

	cli.AddSection(c, "Inspection commands", newList(h), newShow(h), newDiff(h), newLog(h), newServe(h))
	cli.AddSection(c, "Action commands",
		newAct(h, journal.Reprocess), newAct(h, journal.Resubmit), newAct(h, journal.Discard),
		newEdit(h), newAct(h, journal.Resolve), newRestore(h))
	cli.AddSection(c, "Bulk commands", newPlan(h), newApply(h), newExport(h), newImport(h))

	return c
}
