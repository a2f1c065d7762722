using KvStore.Node.Configuration;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Options;

namespace KvStore.Tests.Configuration;

/// <summary>
/// The settings of a node: what is missing or wrong is said at once, with the variable, its value and what is allowed.
/// </summary>
public sealed class NodeOptionsTests
{
    private const string Three = "leader=http://leader,follower1=http://follower1:8001,follower2=http://10.0.0.3:8002";

    [Fact]
    public void What_is_not_set_has_its_default()
    {
        var options = Read(("NODE_ID", "follower1"), ("NODES", Three));

        Assert.Equal(["leader", "follower1", "follower2"], options.Nodes);
        Assert.Equal(new Uri("http://follower1:8001"), options.Addresses[1].Address);
        Assert.Equal((2, 2), (options.WriteQuorum, options.FollowerCount)); // 3, but there are two.
        Assert.Equal((0, 1000), (options.MinDelayMs, options.MaxDelayMs));
        Assert.Equal(TimeSpan.FromSeconds(5), options.WriteTimeout);
        Assert.Equal(Path.GetFullPath("data/follower1"), options.DataDirectory);
        Assert.Null(options.PublicUrl);
        Assert.Null(options.ClusterSecret);
        Assert.Equal(
            (null, null, null, false),
            (options.RedisPort, options.RedisPublicPort, options.RedisPassword, options.AllowFlush));
    }

    [Fact]
    public void All_that_is_wrong_is_said_at_once()
    {
        var failures = Refusal(
            ("NODE_ID", "follower9"), ("NODES", Three), ("WRITE_QUORUM", "3"), ("PUBLIC_URL", "localhost"),
            ("MIN_DELAY_MS", "x"), ("WRITE_TIMEOUT_MS", "0"));

        Assert.Contains("NODE_ID is 'follower9', allowed is a name in NODES: leader, follower1, follower2.", failures);
        Assert.Contains(
            "WRITE_QUORUM is '3', allowed is a number from 1 to 2: how many followers must confirm a write.", failures);
        Assert.Equal(
            ["MIN_DELAY_MS", "NODE_ID", "PUBLIC_URL", "WRITE_QUORUM", "WRITE_TIMEOUT_MS"],
            failures.Select(failure => failure.Split(' ')[0]).Order());
    }

    [Theory]
    [InlineData("")]
    [InlineData("leader=http://leader")]
    [InlineData("leader=http://a,leader=http://b")]
    [InlineData("leader=http://a,follower1=http://a")]
    [InlineData("leader=http://a,follower1")]
    [InlineData("leader=http://a,follower1=b")]
    [InlineData("leader=http://a,=http://b")]
    [InlineData("leader=http://a,two words=http://b")]
    [InlineData(
        "leader=http://a,b=http://b,c=http://c,d=http://d,e=http://e,f=http://f,g=http://g,h=http://h,i=http://i,j=http://j")]
    public void A_list_that_is_no_cluster_is_refused(string nodes) => Assert.StartsWith(
        $"NODES is '{nodes}', allowed is 2 to 9 nodes, each once, such as leader=",
        Assert.Single(Refusal(("NODE_ID", "leader"), ("NODES", nodes))), StringComparison.Ordinal);

    [Theory]
    [InlineData("WRITE_QUORUM", "1.5")]
    [InlineData("MIN_DELAY_MS", "1001")] // Above the maximum.
    [InlineData("MAX_DELAY_MS", "5000")] // No write would reach its quorum.
    [InlineData("REDIS_PORT", "65536")]
    [InlineData("REDIS_PUBLIC_PORT", "0")]
    [InlineData("ALLOW_FLUSH", "yes")]
    [InlineData("SOCKETS", "epoll")]
    [InlineData("DATA_DIR", "\"/data\"")]
    [InlineData("urls", "\"http://localhost:8000\"")]
    public void A_value_that_does_not_fit_is_refused(string name, string value) => Assert.StartsWith(
        $"{name} is '{value}', allowed is ",
        Assert.Single(Refusal(("NODE_ID", "leader"), ("NODES", Three), (name, value))), StringComparison.Ordinal);

    [Theory]
    [InlineData("schlüssel")]
    [InlineData("two\nlines")]
    public void A_secret_that_no_header_can_carry_is_refused_and_not_shown(string secret) => Assert.StartsWith(
        "CLUSTER_SECRET is '***', allowed is ",
        Assert.Single(Refusal(("NODE_ID", "leader"), ("NODES", Three), ("CLUSTER_SECRET", secret))),
        StringComparison.Ordinal);

    private static IEnumerable<string> Refusal(params (string Name, string Value)[] variables) =>
        Assert.Throws<OptionsValidationException>(() => Read(variables)).Failures;

    private static NodeOptions Read(params (string Name, string Value)[] variables) =>
        NodeOptions.Read(new ConfigurationBuilder()
            .AddInMemoryCollection(variables.Select(variable =>
                new KeyValuePair<string, string?>(variable.Name, variable.Value))).Build());
}
