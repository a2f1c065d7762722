using KvStore.Client;
using KvStore.Node.Configuration;
using Microsoft.Extensions.Configuration;

namespace KvStore.Tests.Configuration;

/// <summary>Tests the defaults of a node's settings and the validation errors for invalid ones.</summary>
public sealed class NodeOptionsTests
{
    private const string ThreeNodes =
        "leader=http://leader,follower1=http://follower1:8001,follower2=http://10.0.0.3:8002";

    [Fact]
    public void Unset_settings_have_their_defaults()
    {
        var options = Read(("NODE_ID", "follower1"), ("NODES", ThreeNodes));

        Assert.Equal(["leader", "follower1", "follower2"], options.Nodes);
        Assert.Equal(new Uri("http://follower1:8001"), options.Addresses[1].Address);
        Assert.Null(options.WriteQuorum);
        Assert.Equal(0, options.MinDelayMs);
        Assert.Equal(0, options.MaxDelayMs);
        Assert.Equal(TimeSpan.FromSeconds(5), options.WriteTimeout);
        Assert.Equal(Path.GetFullPath("data/follower1"), options.DataDirectory);
        Assert.Null(options.PublicUrl);
        Assert.Null(options.ClusterSecret);
        Assert.Null(options.RedisPort);
        Assert.Null(options.RedisPublicPort);
        Assert.Null(options.RedisPassword);
        Assert.True(options.AllowFlush);
    }

    [Fact]
    public void A_node_without_settings_is_a_cluster_of_one_with_a_Redis_port()
    {
        var options = Read();

        Assert.Equal(new NodeAddress("kvstore", new Uri("http://localhost:8000")), Assert.Single(options.Addresses));
        Assert.Equal(6379, options.RedisPort);
        Assert.Equal(7000, Read(("REDIS_PORT", "7000")).RedisPort);
        Assert.Equal(8080, Read(("http_ports", "8080")).PeerUrl.Port);
    }

    [Fact]
    public void All_validation_errors_are_reported_together()
    {
        var failures = ReadErrors(
            ("NODE_ID", "follower9"), ("NODES", ThreeNodes), ("WRITE_QUORUM", "3"), ("PUBLIC_URL", "localhost"),
            ("MIN_DELAY_MS", "x"), ("WRITE_TIMEOUT_MS", "0"));

        Assert.Contains("NODE_ID is 'follower9', but must be a name in NODES: leader, follower1, follower2.", failures);
        Assert.Contains(
            "WRITE_QUORUM is '3', but must be a number from 1 to 2: how many followers must acknowledge a write.",
            failures);
        Assert.Equal(
            ["MIN_DELAY_MS", "NODE_ID", "PUBLIC_URL", "WRITE_QUORUM", "WRITE_TIMEOUT_MS"],
            failures.Select(failure => failure.Split(' ')[0]).Order());
    }

    [Theory]
    [InlineData("")]
    [InlineData("leader=http://a,leader=http://b")]
    [InlineData("leader=http://a,follower1=http://a")]
    [InlineData("leader=http://a,follower1")]
    [InlineData("leader=http://a,follower1=b")]
    [InlineData("leader=http://a,=http://b")]
    [InlineData("leader=http://a,two words=http://b")]
    [InlineData(
        "leader=http://a,b=http://b,c=http://c,d=http://d,e=http://e,"
        + "f=http://f,g=http://g,h=http://h,i=http://i,j=http://j")]
    public void An_invalid_node_list_is_rejected(string nodes) => Assert.StartsWith(
        $"NODES is '{nodes}', but must be a list of 1 to 9 distinct nodes, such as leader=",
        Assert.Single(ReadErrors(("NODE_ID", "leader"), ("NODES", nodes))), StringComparison.Ordinal);

    [Theory]
    [InlineData("WRITE_QUORUM", "1.5")]
    [InlineData("MIN_DELAY_MS", "1001")] // Above the maximum.
    [InlineData("MAX_DELAY_MS", "5000")] // No write would reach its quorum.
    [InlineData("REDIS_PORT", "65536")]
    [InlineData("REDIS_PUBLIC_PORT", "0")]
    [InlineData("ALLOW_FLUSH", "maybe")]
    [InlineData("NOTIFY_KEYSPACE_EVENTS", "true")]
    [InlineData("MAXMEMORY", "1,5gb")]
    [InlineData("MAXMEMORY_POLICY_DB15", "lru")]
    [InlineData("CACHE_SIZE_MB", "15")]
    [InlineData("CACHE_SIZE_MB", "1,024")]
    [InlineData("BACKUP_INTERVAL_HOURS", "0,5")] // Not 5 hours.
    [InlineData("WRITE_TIMEOUT_MS", "5mb")]
    [InlineData("ZONE", "eu west")]
    [InlineData("READ_REPLICA", "2")]
    [InlineData("READ_REPLICA", "true")] // A cluster starts with voters only.
    [InlineData("SOCKETS", "io_uring")]
    [InlineData("PREFERRED_LEADER", "follower9")]
    [InlineData("WRITE_QUORUM", "0")]
    [InlineData("DATA_DIR", "$HOME/data")]
    [InlineData("urls", "\"http://localhost:8000\"")]
    public void An_invalid_value_is_rejected(string name, string value) => Assert.StartsWith(
        $"{name} is '{value}', but must be ",
        Assert.Single(ReadErrors(("NODE_ID", "leader"), ("NODES", ThreeNodes), (name, value))),
        StringComparison.Ordinal);

    [Theory]
    [InlineData("ein langer schlüssel")]
    [InlineData("a secret of two\nlines")]
    [InlineData("fifteen letters")]
    public void A_secret_that_is_short_or_invalid_in_a_header_is_rejected(string secret) => Assert.StartsWith(
        "CLUSTER_SECRET is '***', but must be ",
        Assert.Single(ReadErrors(("NODE_ID", "leader"), ("NODES", ThreeNodes), ("CLUSTER_SECRET", secret))),
        StringComparison.Ordinal);

    [Theory]
    [InlineData("PROTECTED_MODE", "none")]
    [InlineData("PUBLISHED_ADDRESS", "localhost")]
    public void An_unclear_setting_for_protected_mode_is_rejected(string name, string value) =>
        Assert.StartsWith(name, Assert.Single(ReadErrors((name, value))), StringComparison.Ordinal);

    [Fact]
    public void A_single_node_has_a_write_quorum_of_zero()
    {
        (string, string)[] single = [("NODE_ID", "dev"), ("NODES", "dev=http://localhost:8000")];

        Assert.Equal(0, Read([.. single, ("WRITE_QUORUM", "0")]).WriteQuorum);
        var error = Assert.Single(ReadErrors([.. single, ("WRITE_QUORUM", "1")]));
        Assert.StartsWith("WRITE_QUORUM is '1'", error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("http://peer:1/", "http://public:2", "http://10.0.0.7:3", "http://peer:1")]
    [InlineData("", "http://public:2", "http://10.0.0.7:3", "http://public:2")]
    [InlineData("", "", "https://10.0.0.7:4;http://10.0.0.7:3", "http://10.0.0.7:3")]
    [InlineData("", "", "http://+:3", "http://HOST:3")]
    [InlineData("", "", "", "http://localhost:8000")]
    public void A_joining_node_derives_its_address(string peerUrl, string publicUrl, string urls, string expected)
    {
        var options = Read(
            ("NODE_ID", "new"), ("JOIN", "http://a:8000, http://b:8000"),
            ("PEER_URL", peerUrl), ("PUBLIC_URL", publicUrl), ("urls", urls));

        Assert.Empty(options.Nodes);
        Assert.Equal([new Uri("http://a:8000"), new Uri("http://b:8000")], options.JoinUrls);
        Assert.Equal(
            new Uri(expected.Replace("HOST", System.Net.Dns.GetHostName(), StringComparison.Ordinal)), options.PeerUrl);
    }

    [Theory]
    [InlineData("JOIN", "leader:8000", "JOIN")]
    [InlineData("JOIN", "leader=http://leader", "JOIN")]
    [InlineData("NODES", ThreeNodes, "JOIN")]
    [InlineData("NODE_ID", "", "NODE_ID")]
    [InlineData("PEER_URL", "node7", "PEER_URL")]
    [InlineData("PEER_URL", "https://node7", "TLS_CERT_FILE")]
    [InlineData("urls", "http://127.0.0.1:0", "PEER_URL")]
    public void An_invalid_setting_of_a_joining_node_is_rejected(string name, string value, string reported)
    {
        var variables = new Dictionary<string, string> { ["NODE_ID"] = "new", ["JOIN"] = "http://a", [name] = value };

        var error = Assert.Single(ReadErrors([.. variables.Select(variable => (variable.Key, variable.Value))]));

        Assert.StartsWith($"{reported} is '", error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_read_replica_cannot_be_the_preferred_leader() => Assert.Contains(
        "a read replica never leads",
        Assert.Single(ReadErrors(
            ("NODE_ID", "far"), ("JOIN", "http://a"), ("READ_REPLICA", "true"), ("PREFERRED_LEADER", "far"))),
        StringComparison.Ordinal);

    private static IEnumerable<string> ReadErrors(params (string Name, string Value)[] variables) =>
        Assert.Throws<SettingsException>(() => Read(variables)).Errors;

    private static NodeOptions Read(params (string Name, string Value)[] variables)
    {
        var values = variables.Select(variable => new KeyValuePair<string, string?>(variable.Name, variable.Value));
        return NodeOptions.Read(new ConfigurationBuilder().AddInMemoryCollection(values).Build());
    }
}
