package storetest

// A test is one case of the contract. A store that passes a release's contract must pass the next
// one with the same options, so a new case needs a new option.
type test struct {
	name      string
	supported bool
	run       func(f *fixture)
}

// recordTests apply to every store. Like the next three suites, they commit documents only to a
// store that has them.
func recordTests(o Options) []test {
	return []test{
		{"creates one document", true, createsOne},
		{"recognises its own write", true, recognisesOwnWrite},
		{"equivalent JSON is a duplicate", true, recognisesDuplicate},
		{"a conflict changes nothing", true, recognisesConflict},
		{"compares with the stored fingerprint parameters", true, judgesByStoredParameters},
		{"concurrent duplicates commit once", true, racesDuplicates},
		{"concurrent conflicts have one winner", true, racesConflicts},
		{"unusual keys do not collide", true, keepsOddKeysApart},
		{"content cannot override metadata", true, protectsMetadata},
		{"an unknown ID is not found", true, findsNothing},
		{"a cancelled commit can be retried", true, retriesAfterCancel},
		{"reports readiness", true, isReady},
		{"the record keeps the routed type", o.Transactions || o.WithoutDocuments, keepsRoute},
		{"the record keeps the outcome, the steps and the ignored code", o.WithoutDocuments, keepsResults},
		{"rejects documents and changes", o.WithoutDocuments, rejectsDocuments},
	}
}

// claimTests need inbox records that are separate from documents.
func claimTests(o Options) []test {
	claims := o.Changes || o.WithoutDocuments

	return []test{
		{"concurrent claims have one winner", claims, racesClaims},
		{"recognises its own claim", claims, recognisesOwnClaim},
		{"a released claim is absent but keeps its number", claims, releasesClaims},
		{"a claim expires unless renewed", claims && o.waits(), renewsClaims},
		{"an expired claim is taken over once", claims && o.waits(), takesClaimsOver},
		{"a claim keeps its steps", o.Transactions || o.WithoutDocuments, keepsSteps},
		{"a claim keeps its nested steps", o.NestedSteps, keepsNestedSteps},
		{"a claim keeps its flags", o.ClaimFlags, keepsClaimFlags},
	}
}

// outboxTests are skipped unless the store is a [worker.Outbox].
func outboxTests(o Options) []test {
	return []test{
		{"keeps outgoing messages until sent", true, keepsMessages},
		{"the record keeps the lineage and the session", true, keepsLineage},
		{"keeps the remainder of a partial send", true, keepsUnsentRemainder},
		{"a failed commit adds no outgoing messages", true, dropsUncommittedMessages},
		{"concurrent relays have one winner", true, takesUpOnce},
		{"keeps a sent reply for the replay window", o.TTL, replaysMessages},
	}
}

// manifestTests need a [worker.ManifestStore].
func manifestTests(o Options) []test {
	return []test{
		{"the first write of a manifest entry wins", o.Manifest, keepsManifestEntries},
	}
}

// documentTests apply to a store that has documents.
func documentTests(o Options) []test {
	if o.WithoutDocuments {
		return nil
	}

	return []test{
		{"creates several documents", true, createsSeveral},
		{"commits are atomic", true, commitsAtomically},
		{"rejects an oversized document", !o.Unbounded, rejectsTooLarge},
		{"rejects too many documents", !o.Unbounded, rejectsTooMany},
		{"rejects invalid documents", true, rejectsInvalid},
		{"an expired key can be reused", o.TTL && o.waits(), forgetsExpired},
		{"an expired part is not missing", o.TTL && o.waits(), ignoresExpiredParts},
		{"a deleted part is missing", o.Remove != nil, reportsRemovedParts},
		{"an orphaned part is not overwritten", o.Remove != nil, keepsOrphanedParts},
		{"rejects changes beyond the transaction limits", o.Changes && !o.Unbounded, rejectsTooManyChanges},
		{"applies changes once", o.Changes, changesOnce},
		{"an outdated ETag fails the commit", o.Changes, changesUnderETag},
		{"concurrent changes lose no update", o.Changes, racesChanges},
		{"the newest version wins", o.Changes, keepsNewest},
		{"rejects changes that cannot be applied", o.Changes, rejectsChanges},
		{"untouched numbers keep their precision", o.Changes, keepsNumbers},
		{"an outdated read fails the commit", o.Transactions, rejectsOutdatedReads},
		{"concurrent commits allow no write skew", o.Transactions, racesWriteSkew},
		{"validation leaves documents unchanged", o.Transactions, leavesReadsUnchanged},
		{"an insert does not overwrite", o.Transactions, insertsOnce},
		{"underscore members and nulls are stored", o.Transactions, keepsUserMembers},
		{"a versioned delete makes older versions stale", o.Transactions, ordersDeletes},
		{"a stale version takes precedence over a failing change", o.Transactions, ranksStaleFirst},
		{"the record keeps that its key is reusable", o.Transactions, keepsReusableKey},
		{"a group commits all its messages", o.Transactions, commitsGroups},
		{"an outdated read fails a group", o.Transactions, rejectsOutdatedGroups},
		{"a duplicate fails a group", o.Transactions, rejectsGroupsWithDuplicates},
		{"evaluates patch conditions", o.Predicates, evaluatesConditions},
		{"other outcomes take precedence over a false condition", o.Predicates, ranksConditionLast},
		{"rejects invalid predicates", o.Predicates, rejectsInvalidPredicates},
		{"patch paths are JSON pointers", o.Predicates, patchesEscapedPaths},
		{"patch paths lead through arrays", o.Predicates, patchesArrayElements},
		{"evaluates queries", o.Predicates, evaluatesQueries},
		{"a query returns only the partition's user documents", o.Predicates, queriesUserDocuments},
		{"created documents can be queried and patched", o.Predicates, changesCreatedDocuments},
		{"a change's TTL expires the document", o.Predicates && o.waits(), expiresChanges},
		{"expired documents match nothing", o.Predicates && o.waits(), hidesExpiredDocuments},
	}
}

// txTests apply to a [worker.TxStore].
func txTests(o Options) []test {
	if o.Tx == nil {
		return nil
	}

	all := []test{
		{"a partition's transactions lose no update", true, serializesPartition},
		{"a duplicate cannot open a transaction", true, stopsDuplicates},
		{"a handler that ignores its timeout loses its locks", true, freesLocksOfHungHandler},
	}
	for _, w := range []struct {
		name string
		work txWork
	}{{"open", o.Tx.Increment}, {"queued", o.Tx.Queue}} {
		add := func(name string, run func(*fixture, txWork)) {
			all = append(all, test{w.name + " work " + name, w.work != nil, func(f *fixture) { run(f, w.work) }})
		}

		add("is committed with the record and the outbox", commitsWork)
		add("is committed once among concurrent copies", racesWork)
		add("is rolled back unless the run succeeds", rollsWorkBack)
		add("conflicts with its key in another partition", keepsKeysAcrossPartitions)
		add("completes a claim", completesClaimWithWork)
		add("is not committed after a takeover", dropsWorkOfLostClaim)
		add("is rolled back if a reconciler ignores the message", dropsWorkOfIgnoringReconciler)
		add("is rejected after the run", rejectsLateWork)
	}
	return all
}
