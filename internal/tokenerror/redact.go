package tokenerror

import (
	"regexp"
	"strings"
)

const placeholder = "<redacted>"

var (
	jwt = regexp.MustCompile(`eyJ[\w-]+(\.[\w-]*)*`)
	// labelled matches name=value and "name":"value". A bare "token: ..." is usually a wrapped
	// error.
	labelled = regexp.MustCompile(
		`(?i)((?:token|secret|password|assertion|key|sig)(?:\s*=\s*|\\?["']\s*:\s*))("[^"]*"|'[^']*'|[^\s&;,}]+)`)
	scheme   = regexp.MustCompile(`(\b(?:Bearer|Basic) )\S+`)
	userinfo = regexp.MustCompile(`(://)[^/\s]+@`)
	// announced matches the word after "token" in prose, and opaque any long word.
	announced = regexp.MustCompile(`(?i)((?:token|secret|password|bearer):? *["']?\b)([\w~+/=.-]{6,})`)
	opaque    = regexp.MustCompile(`[\w~+=-]{24,}`)

	// diagnostic matches plain words, tenant, client and trace IDs, and Entra ID error codes.
	diagnostic = regexp.MustCompile(
		`^([A-Z]?[a-z]+\.?|([A-Z][a-z]+|CLI)+|AADSTS\d+|(\w+=)?[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})$`)
)

// Redact replaces JWTs and labelled secrets in an error that may have come from a credential.
func Redact(text string) string {
	text = jwt.ReplaceAllString(text, placeholder)
	text = scheme.ReplaceAllString(text, "${1}"+placeholder)
	text = labelled.ReplaceAllString(text, "${1}"+placeholder)
	text = userinfo.ReplaceAllString(text, "${1}"+placeholder+"@")

	return announced.ReplaceAllStringFunc(text, func(match string) string {
		parts := announced.FindStringSubmatch(match)
		if diagnostic.MatchString(parts[2]) {
			return match
		}
		return parts[1] + placeholder
	})
}

// redact also replaces long random words, which in other errors may be entity names.
func redact(text string) string {
	return opaque.ReplaceAllStringFunc(Redact(text), func(word string) string {
		if diagnostic.MatchString(word) || !strings.ContainsAny(word, "0123456789") {
			return word
		}
		return placeholder
	})
}
