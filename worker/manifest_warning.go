package worker

import (
	"context"
	"log/slog"
)

// warnIfAbsent tells a process that commits messages that nothing guards its settings.
func (g *manifestGuard) warnIfAbsent() {
	if g.store != nil {
		return
	}

	fix := "Set Config.Program for a Worker, or Config.Manifest.Source for a Committer."
	if g.config.Manifest.Source != "" {
		fix = "Use a store that implements ManifestStore. A wrapper must forward its methods."
	}

	g.config.Logger.LogAttrs(context.Background(), slog.LevelWarn,
		"no consumer manifest, so a changed key, consumer or partition would apply messages again",
		slog.String("fix", fix))
}

// report logs what a registered process has learned from the manifest, each fact once.
func (g *manifestGuard) report(ctx context.Context) {
	if !g.registered {
		return
	}

	next, _ := g.proposal(g.log)
	if g.first { // which is also what a wrong container looks like
		g.first = false
		g.config.Logger.LogAttrs(ctx, slog.LevelInfo, "created the first consumer manifest for this source",
			slog.String("queue", next.Source),
			slog.String(g.place, g.location),
			slog.String("fix", "If the source was consumed before, check that this is its "+g.place+"."))
	}

	if e, exposed := g.log.Exposure(next); exposed && !g.warned {
		g.warned = true
		g.config.Logger.LogAttrs(ctx, slog.LevelWarn, "inbox records are inside documents that another source changes",
			slog.String("detail", e.String()),
			slog.String("fix", e.Fix()))
	}
}
