// Package tokenerror summarises credential errors without secrets. azidentity quotes whole
// responses from the identity endpoint, and a custom credential may quote anything.
package tokenerror

import (
	"errors"
	"strings"
)

// Fix is the advice for a failure to acquire a token.
const Fix = "Sign in with az login, or configure an identity: AZURE_CLIENT_ID for a managed identity, plus " +
	"AZURE_TENANT_ID and AZURE_CLIENT_SECRET for a service principal. AZURE_TOKEN_CREDENTIALS selects the " +
	"credential types to try"

// Is reports whether err is a failure to acquire a token. It checks the same marker method as the
// Azure SDKs.
func Is(err error) bool {
	_, ok := errors.AsType[interface {
		error
		NonRetriable()
	}](err)
	return ok
}

// Text returns the cause in one line, with anything that looks like a secret redacted. A credential
// chain lists each credential's error on an indented line, and these are kept. Of a response quoted
// between rulers only the status is kept.
func Text(err error) string {
	lines := strings.Split(err.Error(), "\n")
	summary, separator, rulers := strings.TrimSpace(lines[0]), " ", 0
	for _, line := range lines[1:] {
		cause, indented := strings.CutPrefix(line, "\t")
		text := strings.TrimSpace(cause)
		if strings.HasPrefix(text, "----") {
			rulers++
		}

		quoted := rulers%3 != 0 // ruler, status, ruler, body, ruler
		switch {
		case rulers%3 == 1 && strings.HasPrefix(text, "RESPONSE "):
			summary += " " + text
		case quoted, !indented, text == "", strings.HasPrefix(text, "----"), strings.HasPrefix(cause, "\t"):
		default:
			summary, separator = summary+separator+text, "; "
		}
	}

	return redact(summary)
}
