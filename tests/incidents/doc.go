// Package incidents follows the on-call page through large incidents, on both stores.
package incidents
