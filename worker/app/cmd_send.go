package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/brokerfault"
	"github.com/orderworker/orderworker/internal/messagejson"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

// sendTimeout bounds one send, reconnects included.
const sendTimeout = 30 * time.Second

func newSend(sys system) *cobra.Command {
	var checkOnly bool
	c := &cobra.Command{
		Use:   "send [FILE]",
		Short: "Send messages from a JSON file or standard input",
		Long: `Send messages from a JSON file or standard input.

Each object is one message: ` + messagejson.Example + `.
The input is JSON Lines, pretty-printed objects or an array, in UTF-8 or UTF-16, with at most 128 MiB
per message and 2 GiB in total. All of it is validated before the first send. docs/reference/cli.md
lists the members.

Exit codes: 0 if all were sent, 1 if a send failed, 2 for invalid input, settings or usage.`,
		Example: sys.console().ExpandName(
			"  echo '" + messagejson.Example + "' | {program} send\n  {program} send --check orders.jsonl"),
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			messages, err := cli.ReadLines(sys.console(), append(args, "-")[0], messagejson.Decode)
			if err != nil {
				return cli.WithCode(cli.ExitUsage, err)
			}

			warnOfEncoding(sys, messages)
			warnOfMissingIDs(sys, messages)
			if checkOnly {
				_, err := fmt.Fprintf(sys.Stdout, "%s can be sent\n", textfmt.Count(len(messages), "message"))
				return err
			}

			cfg, err := resolve(sys, c.Flags(), settings.Sending)
			if err != nil {
				return err
			}

			ctx, release := sys.console().Interruptible(c.Context())
			defer release()

			return sendAll(ctx, cfg, messages, sys)
		},
	}

	sys.bind(c.Flags(), settings.Sending)
	c.Flags().BoolVar(&checkOnly, "check", false, "validate the input without sending")
	return c
}

// warnOfEncoding reports JSON bodies that are not UTF-8, which usually come from a file saved in a
// Windows code page. They can still be sent, since testing a worker needs malformed messages.
func warnOfEncoding(sys system, messages []*azservicebus.AMQPAnnotatedMessage) {
	var affected []int
	for i, m := range messages {
		if data := m.Body.Data; len(data) == 1 && !utf8.Valid(data[0]) && json.Valid(data[0]) {
			affected = append(affected, i+1)
		}
	}

	if len(affected) > 0 {
		fmt.Fprintf(sys.Stderr, "warning: %s, starting with message %d, will be dead-lettered as InvalidUTF8 for "+
			"a JSON body that is not UTF-8. Save the file as UTF-8\n",
			textfmt.Count(len(affected), "message"), affected[0])
	}
}

// warnOfMissingIDs reports messages without a MessageId. They can still be sent, since a program
// may take its key from elsewhere.
func warnOfMissingIDs(sys system, messages []*azservicebus.AMQPAnnotatedMessage) {
	var affected []int
	for i, m := range messages {
		if m.Properties == nil || m.Properties.MessageID == nil {
			affected = append(affected, i+1)
		}
	}

	if len(affected) > 0 {
		fmt.Fprintf(sys.Stderr, "warning: no message_id in %s, starting with message %d. With the default key, "+
			"such a message is applied again if it is sent again\n",
			textfmt.Count(len(affected), "message"), affected[0])
	}
}

func sendAll(ctx context.Context, cfg config, messages []*azservicebus.AMQPAnnotatedMessage, sys system) error {
	client, err := cfg.serviceBus()
	if err != nil {
		return err
	}
	defer closeClient(client)

	sender, err := client.NewSender(cfg.Broker.SendsTo(), nil)
	if err != nil {
		return err
	}

	meter := cli.NewMeter(sys.Stderr)
	defer meter.Clear()

	for i, m := range messages {
		meter.Show(fmt.Sprintf("%d of %d sent", i, len(messages)))
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted at message %d, after sending %d", i+1, i)
		}

		// Finish a send in flight, so the reported count is exact.
		err := sendOne(context.WithoutCancel(ctx), sender, m)
		switch p := sendingProblem(cfg, cfg.Broker.SendsTo(), err); {
		case errors.Is(err, azservicebus.ErrMessageTooLarge):
			line, _ := messagejson.Encode(m) // it was decoded from this format
			err = fmt.Errorf("the message (%d bytes as JSON) is larger than %q allows: 256 KB in the Standard tier, "+
				"and 1 MB by default in Premium", len(line), cfg.Broker.SendsTo())
		case p != nil:
			err = p
		case err != nil:
			err = fmt.Errorf(
				"the SDK failed: %s. It cannot send strings that are not UTF-8; otherwise check the service at "+
					"%s",
				brokerfault.Text(brokerfault.Cause(err)), cfg.Broker.Address())
		}

		if err != nil {
			return fmt.Errorf("stopped at message %d, after sending %d: %w", i+1, i, err)
		}
	}

	meter.Clear()
	_, err = fmt.Fprintf(sys.Stdout, "%s sent to %s\n", textfmt.Count(len(messages), "message"), cfg.Broker.SendsTo())
	return err
}

func sendOne(ctx context.Context, sender *azservicebus.Sender, m *azservicebus.AMQPAnnotatedMessage) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return sender.SendAMQPAnnotatedMessage(ctx, m, nil)
}

// closeClient closes a client without waiting for an unresponsive peer.
func closeClient(client *azservicebus.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = client.Close(ctx)
}
