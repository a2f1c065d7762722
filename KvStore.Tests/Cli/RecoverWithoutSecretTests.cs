namespace KvStore.Tests.Cli;

[Trait(Speed.Trait, Speed.Medium)]
public sealed class RecoverWithoutSecretTests
{
    [Fact]
    public async Task A_node_that_cannot_check_the_operator_is_named_with_what_to_do()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        await cluster.StopNodeAsync("follower2");
        await cluster.StopNodeAsync("leader");
        var newcomer = await cluster.StartJoiningNodeAsync("newcomer", via: cluster["follower1"]);

        var result = await KvStoreCli.RunAsync(
            "recover", "--node", cluster.GetUrl("follower1"), "--node", newcomer.Url);

        result.AssertError(1, "newcomer runs, but does not say what it has");
    }
}
