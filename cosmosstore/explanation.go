package cosmosstore

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"sync"

	azruntime "github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
)

// explanation is the service's detail for a 401 or 403, which have many possible causes.
type explanation struct {
	excerpt string // the recognised part of the service's message, or ""
	fix     string
}

const (
	fixFirewall = "Allow this address or network in the account's firewall (Networking), or connect through its " +
		"private endpoint, which needs the virtual network and a private DNS zone for the account. A change " +
		"takes up to 15 minutes."
	fixRole = "Assign the identity a data plane role with this action, such as Cosmos DB Built-in Data " +
		"Contributor. Control plane roles such as Contributor do not include it. A new assignment takes a few " +
		"minutes."
	fixClock     = "Correct the system clock: Cosmos DB accepts signatures and tokens from the last 15 minutes only."
	fixLocalAuth = "Key authentication is disabled on the account. Use an identity with a data plane role."
	fixKey       = "Check that the key belongs to this account and has not been rotated."
	fixBlocked   = "Check the account's firewall and private endpoint, then the key or the identity's role."
	fixDataOnly  = "This token cannot authorize the request. Use the account key, or an identity with a data plane " +
		"role."
)

// explanations match the service messages that identify a cause. Only the match is quoted, because
// the rest of the body may contain message IDs.
var explanations = []struct {
	pattern func() *regexp.Regexp
	fix     string
}{
	{
		lazyRegexp(
			`Request originated from (IP [0-9A-Fa-f.:]+|[A-Za-z ]{1,40}) through [A-Za-z ]{1,40}\. ` +
				`This is blocked by your Cosmos DB account firewall settings`,
		),
		fixFirewall,
	},
	{
		lazyRegexp(
			`Request is blocked\. Please check your authorization token and Cosmos DB account firewall settings`,
		),
		fixBlocked,
	},
	{
		lazyRegexp(
			`(principal \[[0-9A-Fa-f-]{1,40}\] )?does not have (the )?required RBAC permissions ` +
				`to perform action \[[A-Za-z./]{1,120}\]`,
		),
		fixRole,
	},
	{
		lazyRegexp(
			`authorization token is not valid at the current time` +
				`(\. Please create another token and retry \(token start time: [A-Za-z0-9,: ]{1,40}, ` +
				`token expiry time: [A-Za-z0-9,: ]{1,40}, current server time: [A-Za-z0-9,: ]{1,40}\))?`,
		),
		fixClock,
	},
	{
		lazyRegexp(`(?i)(AAD|authorization|access) token (is|has|was) [a-z ]{0,40}(expired|not yet valid)`),
		fixClock,
	},
	{lazyRegexp(`Local Authorization is disabled\. Use an AAD token to authorize all requests`), fixLocalAuth},
	{lazyRegexp(`cannot be authorized by AAD token in data plane`), fixDataOnly},
	{lazyRegexp(`The input authorization token can't serve the request`), fixKey},
}

// lazyRegexp compiles a pattern when it is first used. Bounded repetitions compile to large
// programs, which a healthy worker never needs.
func lazyRegexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// explain returns the first known explanation in the body of a 401 or 403.
func explain(r *http.Response) explanation {
	if r.Body == nil {
		return explanation{}
	}

	body, err := azruntime.Payload(r)
	if err != nil {
		return explanation{}
	}

	var payload struct {
		Message string `json:"message"`
	}

	text := string(body)
	if json.Unmarshal(body, &payload) == nil && payload.Message != "" {
		text = payload.Message
	}

	text = strings.ReplaceAll(text, `\/`, "/") // the message may itself be JSON
	for _, e := range explanations {
		if excerpt := e.pattern().FindString(text); excerpt != "" {
			return explanation{excerpt, e.fix}
		}
	}

	return explanation{}
}
