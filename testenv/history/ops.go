package history

// The operations of the Service Bus and Cosmos DB emulators.
const (
	Send               = "servicebus.send"
	Publish            = "servicebus.publish"        // to a topic; each subscription logs a Send
	Forward            = "servicebus.forward"        // to the entity in Note, which logs a Send
	DropDuplicate      = "servicebus.drop-duplicate" // dropped by duplicate detection
	Schedule           = "servicebus.schedule"
	CancelScheduled    = "servicebus.cancel-scheduled"
	Lock               = "servicebus.lock" // delivered in peek-lock mode
	Take               = "servicebus.take" // delivered in receive-and-delete mode
	Renew              = "servicebus.renew"
	Complete           = "servicebus.complete"
	Abandon            = "servicebus.abandon"
	DeadLetter         = "servicebus.dead-letter" // by a receiver or the broker; Note has the reason
	Defer              = "servicebus.defer"
	Release            = "servicebus.release"
	LockExpired        = "servicebus.lock-expired"
	Expired            = "servicebus.expired" // dropped after its time to live
	Peek               = "servicebus.peek"
	ReceiveDeferred    = "servicebus.receive-deferred"
	AcceptSession      = "servicebus.accept-session"  // Key is the session ID
	RenewSession       = "servicebus.renew-session"   // Key is the session ID
	ReleaseSession     = "servicebus.release-session" // the receiver detached
	SessionLockExpired = "servicebus.session-lock-expired"
	GetSessionState    = "servicebus.get-session-state"
	SetSessionState    = "servicebus.set-session-state"
	ListSessions       = "servicebus.list-sessions"
	ManageRules        = "servicebus.rules"      // Note names the added or removed subscription rule
	Administer         = "servicebus.administer" // over HTTP; Note has the method
	Attach             = "servicebus.attach"
	PutToken           = "servicebus.put-token"
	Connect            = "servicebus.connect"
	Refused            = "servicebus.refused" // an unimplemented request
	RefusedByCosmos    = "cosmosdb.refused"
	ReadAccount        = "cosmosdb.account"
	ReadDocument       = "cosmosdb.read"
	CreateDocument     = "cosmosdb.create"
	UpsertDocument     = "cosmosdb.upsert"
	ReplaceDocument    = "cosmosdb.replace"
	PatchDocument      = "cosmosdb.patch"
	DeleteDocument     = "cosmosdb.delete"
	ExecuteBatch       = "cosmosdb.batch"
	QueryDocuments     = "cosmosdb.query"
	ReadChangeFeed     = "cosmosdb.change-feed"
	ExpireDocument     = "cosmosdb.expire"
	ReadContainer      = "cosmosdb.read-container"
	ManageContainers   = "cosmosdb.manage"
)
