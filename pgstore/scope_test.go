package pgstore

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTokenScope_FollowsCloud(t *testing.T) {
	for host, domain := range map[string]string{
		"shop.postgres.database.azure.com":         "windows.net",
		"shop.postgres.database.usgovcloudapi.net": "usgovcloudapi.net",
		"shop.postgres.database.ChinaCloudAPI.cn":  "chinacloudapi.cn",
		"localhost": "windows.net",
	} {
		require.Equal(t, "https://ossrdbms-aad.database."+domain+"/.default", tokenScope(host), host)
	}
}
