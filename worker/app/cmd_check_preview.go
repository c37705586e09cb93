package app

import (
	"context"
	"fmt"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"github.com/orderworker/orderworker/internal/body"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/admission"
	"github.com/orderworker/orderworker/worker/app/internal/driver"
	"github.com/orderworker/orderworker/worker/fingerprint"
	"github.com/orderworker/orderworker/worker/reason"
)

// previewLine is the predicted decision for one message.
type previewLine struct {
	SequenceNumber int64  `json:"sequenceNumber"`
	Key            string `json:"key,omitempty"`
	MessageID      string `json:"messageId,omitempty"`
	DocumentID     string `json:"documentId,omitempty"`
	Decision       string `json:"decision"`
	Why            string `json:"why,omitempty"`
}

// preview runs the messages through the worker's pipeline, read-only, and keeps the first
// decisions.
func (r *checkReport) preview(
	ctx context.Context,
	store worker.Store,
	messages []*azservicebus.ReceivedMessage,
	shown int,
) error {
	wc := r.config.workerConfig(noopTelemetry())
	p, err := worker.NewPipeline(wc, store, r.config.program.Handler)
	if err != nil {
		return err
	}

	admitter, err := admission.New(wc.Admission)
	if err != nil {
		return err
	}

	refused, before := 0, firstByID{}
	for _, m := range messages {
		result := p.Preview(ctx, m)
		l := previewLine{
			SequenceNumber: *m.SequenceNumber,
			MessageID:      body.MessageID(m),
			DocumentID:     result.Commit.DocumentID,
		}

		// A message with a refused body still has a key.
		if key, _, refusal := admitter.Key(m); refusal == nil {
			l.Key = key.String()
		}

		l.Decision, l.Why = r.config.program.decision(result)
		if l.Decision == decisionCreate {
			l = before.compare(l, result, r.config.Place.Unpartitioned)
		}
		if m.DeliveryCount > 1 {
			l.Why += fmt.Sprintf("; %d earlier deliveries did not complete it", m.DeliveryCount-1)
		}
		if strings.HasPrefix(l.Decision, decisionDeadLetter) {
			refused++
		}

		r.Previews = append(r.Previews, l)
	}

	if first := r.Previews[0]; refused == len(messages) { // as with a wrong WORKER_KEY
		r.addFinding(driver.Warning, "messages",
			"If the settings are wrong, correct them before starting the worker. If the messages are "+
				"invalid, let it dead-letter them.",
			"the worker would dead-letter the %s peeked, the first %s: %s",
			textfmt.Count(refused, "message"), strings.TrimPrefix(first.Decision, "dead-letter "), fullStop(first.Why))
	}

	r.Previews = r.Previews[:min(len(r.Previews), shown)]
	return nil
}

// firstByID maps inbox records to the previewed message that will create them.
type firstByID map[source.Location]firstMessage

// firstMessage is the first of several messages with one key.
type firstMessage struct {
	sequence int64
	print    fingerprint.Fingerprint
}

// compare revises the decision for a message whose key an earlier peeked message also has.
func (w firstByID) compare(l previewLine, r worker.Result, unpartitioned bool) previewLine {
	at := source.Location{Partition: r.Commit.PartitionKey(), DocumentID: l.DocumentID}
	if unpartitioned {
		at.Partition = ""
	}

	f, again := w[at]
	switch {
	case !again:
		w[at] = firstMessage{l.SequenceNumber, r.Message.Fingerprint}
	case f.print.Equal(r.Message.Fingerprint):
		l.Decision = "complete"
		l.Why = fmt.Sprintf("duplicate of message %d, which is ahead of it", f.sequence)
	default:
		l.Decision = decisionDeadLetter + reason.ContentConflict
		l.Why = fmt.Sprintf("same key as message %d, which is ahead of it, but different content", f.sequence)
	}
	return l
}

const (
	decisionCreate     = "create"
	decisionDeadLetter = "dead-letter as "
)

// decision describes what the worker would do with a previewed message.
func (p Program) decision(r worker.Result) (what, why string) {
	_, reconciles := p.Handler.(worker.Reconciler)
	switch {
	case r.Judgement.Committed():
		return "complete", "the same content is already committed"
	case r.Cause == worker.CauseIgnored:
		return "complete", r.Detail
	case r.Judgement == worker.InProgress:
		return "wait", r.Detail
	case r.Judgement == worker.ClaimExpired && p.Claim.Lease > 0 && reconciles:
		return "reconcile", "an earlier attempt is in doubt; the handler reconciles it"
	case r.Judgement == worker.ClaimExpired && p.Claim.Lease > 0 && p.Claim.OnExpired == worker.TakeOver:
		return "take over", "an earlier attempt is in doubt; the handler runs again"
	case r.Judgement != 0 || r.Cause == worker.CauseRefused || r.Cause == worker.CauseUnstorable:
		return decisionDeadLetter + r.Reason, r.Detail
	case r.Cause == 0:
		return decisionCreate, "nothing is committed under this key; the handler decides"
	case r.Err != nil:
		return "retry", r.Err.Error()
	}

	return "retry", r.Detail
}
