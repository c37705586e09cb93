// Package checked ties an operator's finding about a claim to the attempt that was checked. A later
// attempt may have made the call that the operator did not find.
package checked

import (
	"context"
	"fmt"
)

type key struct{}

// About returns the context for a finding about an attempt.
func About(ctx context.Context, attempt int) context.Context {
	return context.WithValue(ctx, key{}, attempt)
}

// Attempt returns the attempt that was given to [About], or zero.
func Attempt(ctx context.Context) int {
	attempt, _ := ctx.Value(key{}).(int)
	return attempt
}

// Outdated says why a finding does not fit the latest attempt, or returns "". If attempt is zero,
// the finding is about whichever is in doubt.
func Outdated(attempt, latest int) string {
	if attempt == 0 || attempt == latest {
		return ""
	}
	return fmt.Sprintf("Attempt %d is in doubt now, not attempt %d. Check its call, and resolve that one.",
		latest, attempt)
}
