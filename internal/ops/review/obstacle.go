package review

import (
	"github.com/orderworker/orderworker/internal/ops/queue"
	"github.com/orderworker/orderworker/internal/ops/source"
	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/reason"
)

// An Obstacle is a cause of dead-lettering that time does not fix.
type Obstacle int

// The obstacles.
const (
	NoObstacle Obstacle = iota
	// HandlerRejected means that the handler rejected the message on purpose.
	HandlerRejected
	// DocumentExists means that one of the message's additional documents was already stored.
	DocumentExists
)

func obstacleOf(m *queue.Message, s source.Settings) Obstacle {
	// The dead letter's own reason comes first. A copy that another tool has resubmitted keeps the
	// worker's property, even if Service Bus then dead-letters it for something else.
	code := m.Property(worker.PropertyReason)
	for _, c := range []string{m.Reason(), code} {
		if obstacle, known := obstacles[c]; known && obstacle != HandlerRejected {
			return obstacle
		}
	}
	if code == "" {
		return NoObstacle
	}

	// Another version may accept the message. With claims, finding out would repeat an external
	// call, such as charging a declined card, so that stays the operator's decision.
	if _, version := m.Program(); version != "" && version != s.Version && !s.Claims {
		return NoObstacle
	}

	return HandlerRejected
}

// obstacles classifies every code of package reason, and a test fails if one is missing. Handlers
// choose their own codes, so any other that a worker has set counts as a rejection.
var obstacles = map[string]Obstacle{
	reason.MissingMessageID:         NoObstacle,
	reason.MissingPartition:         NoObstacle,
	reason.UnsupportedMessageIDType: NoObstacle,
	reason.KeyTooLong:               NoObstacle,
	reason.InvalidKey:               NoObstacle,
	reason.EmptyBody:                NoObstacle,
	reason.UnsupportedBody:          NoObstacle,
	reason.DataContractBody:         NoObstacle,
	reason.UnsupportedEncoding:      NoObstacle,
	reason.InvalidCompression:       NoObstacle,
	reason.InvalidUTF8:              NoObstacle,
	reason.NotJSON:                  NoObstacle,
	reason.DuplicateName:            NoObstacle,
	reason.BodyNotObject:            NoObstacle,
	reason.TooDeep:                  NoObstacle,
	reason.TooLarge:                 NoObstacle,
	reason.NumberOutOfRange:         NoObstacle,
	reason.MissingSelection:         NoObstacle,
	reason.InvalidEnvelope:          NoObstacle,

	reason.ContentConflict:     NoObstacle,
	reason.StoredHashMissing:   NoObstacle,
	reason.StoredRecordUnknown: NoObstacle,
	reason.KeyCollision:        NoObstacle,
	reason.DocumentConflict:    DocumentExists,
	reason.ConflictUnread:      NoObstacle,
	reason.DocumentsMissing:    NoObstacle,
	reason.ClaimExpired:        NoObstacle,
	reason.StepSkipped:         NoObstacle,
	reason.PartitionFull:       NoObstacle,
	reason.NeverStorable:       NoObstacle,

	reason.Rejected:            HandlerRejected,
	reason.InvalidEffects:      NoObstacle,
	reason.HandlerPanic:        NoObstacle,
	reason.HandlerError:        NoObstacle,
	reason.Timeout:             NoObstacle,
	reason.StateKeptChanging:   NoObstacle,
	reason.ChangeTargetMissing: NoObstacle,
	reason.ConditionFailed:     NoObstacle,
	reason.InvalidBody:         HandlerRejected,
	reason.UnknownType:         HandlerRejected,

	reason.MaxDeliveryCountExceeded: NoObstacle,
	reason.TTLExpired:               NoObstacle,
	reason.HeaderSizeExceeded:       NoObstacle,

	// The worker never sets this deprecated code, so it is a handler's own.
	"UnsupportedContentType": HandlerRejected,
}
