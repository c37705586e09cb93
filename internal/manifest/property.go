package manifest

// PropertyFirstEnqueuedAt is the application property in which a resubmitted copy keeps the enqueue
// time of its original. A migration's overlap goes by that time, so the copy is still looked up
// under the earlier settings.
const PropertyFirstEnqueuedAt = "orderworker-first-enqueued-at"
