metadata description = 'Functions that derive and check the connection settings of a PostgreSQL program.'

@description('Returns the URL for an Entra ID role. It holds no secret.')
@export()
func serverUrl(role string, host string, pgBouncer bool, database string) string =>
  'postgres://${uriComponent(role)}@${host}:${pgBouncer ? 6432 : 5432}/${uriComponent(database)}?sslmode=verify-full'

@description('Returns the connections of one replica: unless set, one for each handler and four for claims, outboxes and probes.')
@export()
func poolSize(settings object) int =>
  int(settings.?POSTGRES_MAX_CONNECTIONS ?? int(settings.?WORKER_CONCURRENCY ?? loadJsonContent('../limits.json').worker.concurrency) + 4)

// Two revisions run during a deployment. Ten connections remain for the migration and operators.
func needed(replicas int, perReplica int) int => 2 * replicas * perReplica + 10

@description('Returns the limit, or fails if the replicas can exceed it.')
@export()
func checkedLimit(limit int, replicas int, perReplica int) int =>
  needed(replicas, perReplica) <= limit
    ? limit
    : fail('The server accepts ${limit} connections, but two revisions of ${replicas} replicas with ${perReplica} each, and operators, need ${needed(replicas, perReplica)}. Lower maxReplicas or POSTGRES_MAX_CONNECTIONS, or raise max_connections on a larger server.')
