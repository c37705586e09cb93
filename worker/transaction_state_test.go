package worker

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker/internal/steps"
)

// makeTransition calls each transition's method.
var makeTransition = map[string]func(*transaction){
	"lookedUp":       (*transaction).lookedUp,
	"beginClaim":     func(t *transaction) { t.beginClaim(ClaimRecord{}, steps.History{}) },
	"claimStored":    func(t *transaction) { t.claimStored(&ClaimRecord{}) },
	"beginRun":       func(t *transaction) { t.beginRun(nil) },
	"prepare":        func(t *transaction) { t.prepare(Effects{}, nil) },
	"replaceClaim":   func(t *transaction) { t.replaceClaim(nil, nil) },
	"withdrawCommit": (*transaction).withdrawCommit,
	"discardRun":     (*transaction).discardRun,
	"claimCompleted": (*transaction).claimCompleted,
	"dropClaim":      (*transaction).dropClaim,
}

// Every sequence of up to eight transitions leaves the transaction with what its stage says.
func TestTransitions_KeepStageAndStateInStep(t *testing.T) {
	require.ElementsMatch(t, slices.Collect(maps.Keys(transitions)), slices.Collect(maps.Keys(makeTransition)))

	reached := map[stage]bool{}
	var explore func(from transaction, path []string)
	explore = func(from transaction, path []string) {
		s := from.stage
		reached[s] = true
		require.Equal(t, s == stageClaiming || s.holdsClaim(), from.lease != nil, "lease after %v", path)
		require.Equal(t, s == stageRan || s == stageRanClaimed || s.prepared(), from.run != nil, "run after %v", path)
		if len(path) == 8 {
			return
		}

		for name, call := range makeTransition {
			next := from
			want, allowed := transitions[name][s]
			if !allowed {
				require.Panics(t, func() { call(&next) }, "%s after %v", name, path)
				continue
			}

			call(&next)
			require.Equal(t, want, next.stage)
			require.Equal(t, name == "beginClaim" || name == "discardRun", next.commit.Attempt != from.commit.Attempt,
				"attempt ID in %s after %v", name, path)
			explore(next, append(slices.Clip(path), name))
		}
	}

	explore(transaction{incomingMessage: incomingMessage{pipeline: &Pipeline{config: &Config{}}}}, nil)
	require.Len(t, reached, int(stagePreparedClaimed)+1)
}

func TestTransaction_StateHasOneWriter(t *testing.T) {
	const machine = "transaction_state.go"
	writers := map[string]string{
		`\.(stage|run|lease)$`:          machine,
		`\.commit(\.Attempt|\.Claim)?$`: machine,
		`\bt\.result(\.|$)`:             "transaction.go",
	}

	matched := map[string]bool{}
	for _, name := range sourceFiles(t) {
		for _, target := range assignedIn(t, name) {
			for pattern, writer := range writers {
				if regexp.MustCompile(pattern).MatchString(target) {
					matched[pattern] = true
					require.Equal(t, writer, name, "%s may be assigned only in %s", target, writer)
				}
			}
		}
	}
	require.Len(t, matched, len(writers), "a pattern no longer matches the code")
}

func TestTransaction_KeepsItsMethodsInItsFiles(t *testing.T) {
	for _, name := range sourceFiles(t) {
		file := parse(t, name)
		own := strings.HasPrefix(name, "transaction")
		require.Equal(t, own, slices.ContainsFunc(file.Decls, isTransactionMethod),
			"%s: the files transaction*.go, and no others, declare methods of transaction. "+
				"Give a new subject its own type", name)

		if own && name != "transaction.go" { // which opens with the path that every message takes
			require.True(t, strings.HasPrefix(file.Comments[0].Text(), "The race: "),
				"%s must open with a comment on the race that it handles", name)
		}
	}
}

func isTransactionMethod(d ast.Decl) bool {
	f, ok := d.(*ast.FuncDecl)
	return ok && f.Recv != nil && strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") == "transaction"
}

// sourceFiles returns the names of the package's files, without its tests.
func sourceFiles(t *testing.T) []string {
	files, err := filepath.Glob("*.go")
	require.NoError(t, err)

	return slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
}

func parse(t *testing.T, name string) *ast.File {
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
	require.NoError(t, err)
	return file
}

// assignedIn returns the fields that a file assigns, as source text.
func assignedIn(t *testing.T, name string) (targets []string) {
	for node := range ast.Preorder(parse(t, name)) {
		assignment, ok := node.(*ast.AssignStmt)
		if !ok {
			continue
		}
		for _, target := range assignment.Lhs {
			if _, field := target.(*ast.SelectorExpr); field {
				targets = append(targets, types.ExprString(target))
			}
		}
	}
	return targets
}
