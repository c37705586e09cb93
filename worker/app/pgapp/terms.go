package pgapp

import "github.com/orderworker/orderworker/internal/terms"

func (postgres) Terms() terms.Terms {
	return terms.Terms{
		"container":               "schema",
		"container, its indexes":  "server, the schema",
		"host/database/container": "host/database/schema",

		"COSMOS_ENDPOINT, COSMOS_DATABASE or COSMOS_CONTAINER": "POSTGRES_URL or POSTGRES_SCHEMA",

		"document":         "record",
		"documents":        "rows",
		"document id":      "record id",
		"document ID":      "record ID",
		"Document ID":      "Record ID",
		"DOCUMENT ID":      "RECORD ID",
		"stored document":  "stored body",
		"Stored document":  "Stored body",
		"stored documents": "inbox record",

		"document's request.key": "inbox table's record column",

		"read, create and query items": "use the store's tables",

		"Without --partition-value, all partitions are searched, which needs\npermission to query.": "The " +
			"message's body is shown only if the worker had\nWORKER_KEEP_BODIES=true.",
	}
}
