namespace KvStore.SystemTests.Comparison;

/// <summary>
/// Runs a <see cref="ServerComparison"/> on fixed seeds. <see cref="CompareCommand"/> explores new ones.
/// </summary>
public sealed class ServerComparisonTests
{
    private const int Seeds = 500;

    [Fact]
    public async Task Random_requests_get_the_same_replies_as_from_Redis()
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        using var comparison = new ServerComparison(server.Port);

        var differences = Enumerable.Range(1, Seeds).Select(comparison.Compare).OfType<string>().ToList();

        Assert.True(differences.Count == 0, string.Join('\n', differences)); // Assert.Empty would truncate them.
    }

    [Fact]
    public async Task Every_command_is_described_as_in_Redis()
    {
        await using var server = await RedisServer.StartAsync(Prerequisites.RedisServer);

        var differences = await CommandInfoComparison.CompareAsync(server.Port);

        Assert.True(differences.Count == 0, string.Join('\n', differences));
    }
}
