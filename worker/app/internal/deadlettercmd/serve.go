package deadlettercmd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/orderworker/orderworker/internal/loopback"
	"github.com/orderworker/orderworker/internal/ops/page"
	"github.com/orderworker/orderworker/worker/app/internal/cli"
	"github.com/orderworker/orderworker/worker/app/internal/flagvalue"
)

const authContainerApps = "container-apps"

type serveFlags struct {
	page.Options
	address     string
	behindProxy bool
	auth        string
	publicURL   string
}

func newServe(h Host) *cobra.Command {
	var f serveFlags

	c := &cobra.Command{
		Use:   "serve",
		Short: "Serve the web UI for looking up messages and resolving dead letters",
		Args:  cobra.NoArgs,
		Long: `Serve the web UI for looking up messages and resolving dead letters, for all sources.

By default it listens on loopback and is read-only for every user of this machine. With --write it
also allows actions, and admits a browser only through the one-time link that it prints.

On Azure Container Apps, use --auth container-apps with --public-url. Users then need the Entra ID
app role ` + page.ReaderRole + ` or ` + page.OperatorRole + `. Behind another authenticating proxy, use
--behind-proxy with --host: everyone named in ` + page.NameHeader + ` has access.

In both cases, the port must be reachable only through the proxy that signs users in. With --auth,
every page returns 503 until the UI has confirmed, by a request to its public URL, that sign-in is
on. Run only one instance, because it keeps plans in memory.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := f.configureAccess(h); err != nil {
				return err
			}

			return h.WithSources(c, optionsOf(c), f.Write, func(sources []page.Source) error {
				f.Sources = sources

				l, err := f.listen(c.Flags().Changed("address"))
				if err != nil {
					return fmt.Errorf("%w. Choose another --address", err)
				}
				defer func() { _ = l.Close() }() // the server may have closed it already

				ctx, release := h.Interruptible(c.Context())
				defer release()
				return serveUI(ctx, h.Stdout, l, f.Options)
			})
		},
	}

	flags := c.Flags()
	flags.StringVar(&f.address, "address", "127.0.0.1:8090",
		"address to listen on; a free port if the default is in use")
	flags.BoolVar(&f.Write, "write", false, "allow actions")
	flags.Var(flagvalue.Enum(&f.auth, authContainerApps), "auth", "use the platform's Entra ID sign-in, with roles")
	flags.StringVar(&f.publicURL, "public-url", "", "URL at which users reach the UI; required with --auth")
	flags.BoolVar(&f.behindProxy, "behind-proxy", false, "trust "+page.NameHeader+" and reject requests without it")
	flags.StringSliceVar(&f.Hosts, "host", nil,
		"additional allowed Host header, with the port unless it is the default")
	flags.StringVar(&f.Actor, "actor", "", "name to record without sign-in (default: the current user)")

	return c
}

// configureAccess chooses how users are identified, and rejects flags that would expose the UI.
func (f *serveFlags) configureAccess(h Host) error {
	host, _, err := net.SplitHostPort(f.address)
	proxied := f.behindProxy || f.auth != ""

	switch {
	case err != nil:
		return cli.UsageErrorf("--address %q is not an address such as 127.0.0.1:8090", f.address)
	case !loopback.Is(host) && !proxied:
		return cli.UsageErrorf("--address %s is reachable from other machines without sign-in. "+
			"Listen on 127.0.0.1, or use --auth or --behind-proxy", f.address)
	case proxied && f.Actor != "":
		return cli.UsageErrorf("--actor cannot be used with sign-in: the signed-in user is recorded")
	case (f.auth == "") != (f.publicURL == ""):
		return cli.UsageErrorf("--auth and --public-url must be used together")

	case f.auth != "":
		u, err := url.Parse(f.publicURL)
		if err != nil || !isOrigin(u) {
			return cli.UsageErrorf("--public-url %q must be an HTTPS origin, such as https://review.example.org",
				f.publicURL)
		}
		f.Hosts = append(f.Hosts, strings.TrimSuffix(u.Host, ":443"))
		f.Authenticate = page.ContainerApps(u)

	case f.behindProxy && len(f.Hosts) == 0:
		return cli.UsageErrorf("--behind-proxy needs --host, the name at which users reach the UI")
	case f.behindProxy:
		f.Authenticate = page.TrustedProxy
	default:
		f.Actor = h.Actor(f.Actor)
	}

	return nil
}

func isOrigin(u *url.URL) bool {
	secure := u.Scheme == "https" || u.Scheme == "http" && loopback.Is(u.Hostname())
	return secure && u.Host != "" && strings.TrimSuffix(u.String(), "/") == u.Scheme+"://"+u.Host
}

// listen falls back to a free port, because a program's own routes have the same default. It keeps
// to an address that the user chose, or that a proxy forwards to.
func (f *serveFlags) listen(chosen bool) (net.Listener, error) {
	l, err := net.Listen("tcp", f.address)
	if err != nil && !chosen && f.Authenticate == nil {
		return net.Listen("tcp", "127.0.0.1:0")
	}
	return l, err
}

func serveUI(ctx context.Context, out io.Writer, l net.Listener, o page.Options) error {
	if o.Authenticate == nil {
		_, port, _ := net.SplitHostPort(l.Addr().String())
		o.Hosts = append(o.Hosts, "127.0.0.1:"+port, "localhost:"+port, "[::1]:"+port)
	}

	mode := "read-only; --write enables actions"
	if o.Write {
		mode = "actions enabled"
	}

	fmt.Fprintf(out, "The web UI is at http://%s/ (%s). Press Ctrl-C to stop.\n", l.Addr(), mode)
	o.Announce = func(path string) { fmt.Fprintf(out, "One-time sign-in link: http://%s%s\n", l.Addr(), path) }

	ui, err := page.New(o)
	if err != nil {
		return err
	}

	server := &http.Server{
		Handler:           ui,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second,
		IdleTimeout:       2 * time.Minute,
	}

	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()

	select {
	case err = <-served:
	case <-ctx.Done():
	}

	// Messages in flight finish, and their locks are released.
	ui.Close()

	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()

	_ = server.Shutdown(shutdownCtx)

	return err
}
