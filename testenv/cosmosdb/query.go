package cosmosdb

import (
	"encoding/base64"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/cosmos/jsondoc"
	"github.com/orderworker/orderworker/internal/cosmos/query"
)

// maxPage is the size at which a page of results ends, in bytes.
const maxPage = 4 << 20

// querySpec is a query with its parameters.
type querySpec struct {
	text   string
	query  *query.Query
	params map[string]any
}

// readQuerySpec parses a query request, or returns an error response.
func (a *Account) readQuerySpec(req *request) (querySpec, *reply) {
	if req.method == http.MethodGet {
		parsed, _ := query.Parse("SELECT * FROM c")
		return querySpec{query: parsed}, nil
	}

	reject := func(r reply) (querySpec, *reply) { return querySpec{}, &r }
	body, err := jsondoc.ParseObject(req.body)
	if err != nil {
		return reject(errorReply(http.StatusBadRequest, 0, "invalid query body: "+err.Error()))
	}

	s := querySpec{params: map[string]any{}}
	s.text, _ = body.Text("query")
	list, _ := body.Get("parameters")
	params, _ := list.([]any)
	for _, p := range params {
		o, ok := p.(*jsondoc.Object)
		if !ok {
			return reject(errorReply(http.StatusBadRequest, 0, "a query parameter is not an object"))
		}

		name, _ := o.Text("name")
		if _, repeated := s.params[name]; repeated || !query.IsParameterName(name) {
			return reject(errorReply(http.StatusBadRequest, 0,
				fmt.Sprintf("the parameter name %q is repeated, or is not an @ followed by an identifier", name)))
		}
		s.params[name], _ = o.Get("value")
	}

	if s.query, err = query.Parse(s.text); err != nil {
		if u, ok := errors.AsType[*query.Unsupported](err); ok {
			return reject(a.unsupportedLocked(req, u.Feature+" in a query"))
		}
		return reject(errorReply(http.StatusBadRequest, 0, err.Error()))
	}

	return s, nil
}

// queryDocuments returns one page of a query or document listing. Like Azure's gateway, it rejects
// cross-partition queries whose results cannot simply be concatenated: ORDER BY, COUNT, TOP, OFFSET
// and LIMIT.
func (a *Account) queryDocuments(req *request, c *container, key partitionKey) reply {
	s, rejection := a.readQuerySpec(req)
	if rejection != nil {
		return *rejection
	}
	if req.flag(headerQueryPlan) {
		return reply{status: http.StatusOK, body: jsondoc.Encode(planOf(s)), charge: chargeQuery}
	}
	if len(key) > len(c.def.keyPaths) {
		return errorReply(http.StatusBadRequest, substatusKeyMismatch,
			"the partition key has more components than the container")
	}

	single := len(key) == len(c.def.keyPaths)
	if _, pinned := s.query.Pinned(c.def.keyPaths, s.params); pinned {
		single = true
	}
	if rejection := checkCrossPartition(req, s, single); rejection != nil {
		return *rejection
	}

	within, rejection := a.readKeyRange(req, c.def)
	if rejection != nil {
		return *rejection
	}

	route, rejection := c.routeQuery(req, key, single)
	if rejection != nil {
		return *rejection
	}

	req.crossPartition = len(key) == 0
	w := a.selectReplica(req, c, nil, time.Now())
	if w.failure != nil {
		return *w.failure
	}

	var candidates []*version
	for _, v := range a.searched(c, key, w) {
		if v.key.hasPrefix(key) && c.def.inRange(v.key, within) && c.def.inRange(v.key, route.keys) &&
			s.query.Loads(v.document(), s.params, c.def.indexing.indexes) {
			candidates = append(candidates, v)
		}
	}
	if s.query.Ordered() {
		slices.SortStableFunc(candidates, func(x, y *version) int { return s.query.Compare(x.document(), y.document()) })
	}

	r := page(req, c, s, candidates, single, route)
	r.session = sessionToken(w.lsn)
	return r
}

// searched returns the documents that a query looks at, in order of creation. As in Azure, the time
// for a query in one partition does not grow with the others.
func (a *Account) searched(c *container, key partitionKey, w view) []*version {
	if len(key) == 0 || len(key) < len(c.def.keyPaths) {
		return a.visible(c, w)
	}

	var list []*version
	for _, id := range c.partitions[key.String()] {
		if v := a.visibleVersion(c, c.documents[id], w); v != nil {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(x, y *version) int { return int(x.seq - y.seq) })
	return list
}

// checkCrossPartition rejects a cross-partition query that the client did not enable or the gateway
// cannot serve.
func checkCrossPartition(req *request, s querySpec, single bool) *reply {
	if single || req.method == http.MethodGet || req.header.Get(headerRangeID) != "" {
		return nil
	}
	if !req.flag("x-ms-documentdb-query-enablecrosspartition") {
		r := errorReply(http.StatusBadRequest, 0,
			"cross partition query is required but disabled; set x-ms-documentdb-query-enablecrosspartition or "+
				"a partition key")
		return &r
	}
	if s.query.Ordered() || s.query.Counts() || s.query.Windowed() {
		r := errorReplyWith(
			http.StatusBadRequest,
			substatusNotServable,
			"the provided cross partition query can not be directly served by the gateway; "+
				"specify a partition key, or remove ORDER BY, aggregates, TOP, OFFSET and LIMIT",
			"additionalErrorInfo",
			jsondoc.String(planOf(s)),
		)
		return &r
	}

	return nil
}

// page returns one page of results. A full page of a cross-partition query always has a
// continuation token, even if it is the last. The candidates are the documents that the index
// cannot rule out, and a page is charged for those that it has to load.
func page(req *request, c *container, s querySpec, candidates []*version, single bool, route queryRoute) reply {
	tag := queryTag(req, s)
	from, ok := position(route.position, tag)
	if !ok {
		return errorReply(http.StatusBadRequest, 0, "the continuation token does not belong to this query")
	}

	var list []any
	next, more, size := from, false, 0
	rows, total := project(s, candidates)
	var before, after int // documents loaded by earlier pages, and including this one
	for _, row := range rows {
		if row.end <= from {
			before = row.loaded
			continue
		}
		if len(list) >= req.maxItems() || size > maxPage {
			more = true
			break
		}
		list = append(list, row.value)
		size += len(jsondoc.Encode(row.value))
		next = row.end
		after = row.loaded
	}

	if !single && len(list) >= req.maxItems() {
		more = true
	}

	r := reply{status: http.StatusOK, body: feedBody(c.rid, "Documents", list)}
	resume := ""
	if more {
		resume = token(tag, next)
	} else {
		after = total
	}
	r.charge = queryCharge(after-before, len(r.body))

	if continuation := route.continuation(resume); continuation != "" {
		r = r.with("x-ms-continuation", continuation)
	}

	r = r.with("x-ms-item-count", strconv.Itoa(len(list)))
	return withMetrics(req, r, after-before, len(list))
}

// A row is one result of a query.
type row struct {
	value any
	// end is the continuation position after it: the document's creation number if the results are
	// in creation order, and otherwise its place in the list.
	end int64
	// loaded is the number of documents that are loaded to get this far.
	loaded int
}

// project returns the results among the candidates, and how many documents they take to load.
func project(s querySpec, candidates []*version) (rows []row, loaded int) {
	for i, v := range candidates {
		if !s.query.Matches(v.document(), s.params) {
			continue
		}
		if p, ok := s.query.Project(v.document(), s.params); ok {
			rows = append(rows, row{value: p, end: v.seq, loaded: i + 1})
		}
	}
	loaded = len(candidates)

	if s.query.Windowed() {
		rows = rows[min(s.query.Skip, len(rows)):]
		if limit := s.query.Limit; limit >= 0 && limit < len(rows) {
			loaded = rows[limit].loaded - 1
			rows = rows[:limit]
		}
	}
	if s.query.Counts() {
		rows = []row{{value: s.query.Counted(len(rows)), loaded: loaded}}
	}

	if s.query.Ordered() || s.query.Windowed() || s.query.Counts() {
		for i := range rows {
			rows[i].end = int64(i + 1)
		}
	}

	return rows, loaded
}

// queryTag identifies a query, so that a continuation token is not used for another.
func queryTag(req *request, s querySpec) string {
	h := fnv.New64a()
	h.Write([]byte(req.path + "\x00" + s.text + "\x00" + req.header.Get(keyHeader)))
	return strconv.FormatUint(h.Sum64(), 16)
}

func token(tag string, at int64) string {
	return base64.StdEncoding.EncodeToString([]byte(tag + "." + strconv.FormatInt(at, 10)))
}

// position parses a continuation token. An empty token is position 0.
func position(continuation, tag string) (int64, bool) {
	if continuation == "" {
		return 0, true
	}
	plain, err := base64.StdEncoding.DecodeString(continuation)
	if err != nil {
		return 0, false
	}
	got, number, _ := strings.Cut(string(plain), ".")
	at, err := strconv.ParseInt(number, 10, 64)
	return at, err == nil && got == tag && at >= 0
}

func withMetrics(req *request, r reply, retrieved, returned int) reply {
	if req.flag("x-ms-documentdb-populatequerymetrics") {
		r = r.with(
			"x-ms-documentdb-query-metrics",
			fmt.Sprintf("totalExecutionTimeInMs=0.10;queryCompileTimeInMs=0.01;"+
				"queryLogicalPlanBuildTimeInMs=0.01;queryPhysicalPlanBuildTimeInMs=0.01;"+
				"queryOptimizationTimeInMs=0.01;VMExecutionTimeInMs=0.05;"+
				"indexLookupTimeInMs=0.01;instructionCount=%d;documentLoadTimeInMs=0.01;"+
				"systemFunctionExecuteTimeInMs=0.00;"+
				"userFunctionExecuteTimeInMs=0.00;retrievedDocumentCount=%d;retrievedDocumentSize=%d;"+
				"outputDocumentCount=%d;"+
				"outputDocumentSize=%d;writeOutputTimeInMs=0.01;indexUtilizationRatio=1.00",
				10*retrieved, retrieved, len(r.body), returned, len(r.body)),
		)
	}
	if req.flag("x-ms-cosmos-populateindexmetrics") {
		r = r.with("x-ms-cosmos-index-utilization", base64.StdEncoding.EncodeToString([]byte(
			`{"UtilizedSingleIndexes":[],"PotentialSingleIndexes":[],"UtilizedCompositeIndexes":[],`+
				`"PotentialCompositeIndexes":[]}`,
		)))
	}
	return r
}

// queryManagement queries or lists databases, containers or offers, in a single page.
func (a *Account) queryManagement(req *request) reply {
	s, rejection := a.readQuerySpec(req)
	if rejection != nil {
		return *rejection
	}

	all, member, rid, missing := a.managementResources(req)
	if missing != nil {
		return *missing
	}

	var list []any
	for _, props := range all {
		if !s.query.Matches(props, s.params) {
			continue
		}
		if v, ok := s.query.Project(props, s.params); ok {
			list = append(list, v)
		}
	}

	return withMetrics(req, reply{status: http.StatusOK, body: feedBody(rid, member, list)}, len(list), len(list))
}

// managementResources returns the resources that a management query ranges over.
func (a *Account) managementResources(req *request) (all []*jsondoc.Object, member, rid string, missing *reply) {
	switch req.resource {
	case databaseFeed:
		for _, d := range a.databases {
			all = append(all, d.props)
		}
		return all, "Databases", "", nil
	case offerFeed:
		for _, o := range a.offers() {
			all = append(all, o.props)
		}
		return all, "Offers", "", nil
	}

	d := a.findDatabase(req.database())
	if d == nil {
		r := errorReply(http.StatusNotFound, 0, fmt.Sprintf("the database %q does not exist", req.database()))
		return nil, "", "", &r
	}

	for _, c := range d.containers {
		all = append(all, c.props)
	}

	return all, "DocumentCollections", d.rid, nil
}
