using KvStore.Cli.Import;

namespace KvStore.Tests.Cli;

/// <summary>The addresses with which an import reaches a leader or a shard that its first node has named.</summary>
public sealed class RedisEndpointTests
{
    [Theory]
    [InlineData("seed", "db2", "db2:6390")]
    [InlineData("redis://:secret@seed:6379", "db2", "db2:6390")]
    [InlineData("redis://secret@seed:6379", "10.0.0.2", "10.0.0.2:6390")]
    [InlineData("rediss://:a%40b%3Ac%2541@seed/3", "::1", "[::1]:6390")]
    [InlineData("rediss://shop:secret@seed/3", "[::1]", "[::1]:6390")]
    public void Another_host_keeps_the_credentials_the_database_and_TLS(string url, string host, string expected)
    {
        var seed = new RedisEndpoint(RedisEndpoint.ParseAddress(url)!, Certificates: null);

        var other = seed.WithHost(host, 6390);

        Assert.Equal(expected, other.ToString());
        Assert.Equal(seed.Credentials, other.Credentials);
        Assert.Equal(seed.Database, other.Database);
        Assert.Equal(seed.UsesTls, other.UsesTls);
    }
}
