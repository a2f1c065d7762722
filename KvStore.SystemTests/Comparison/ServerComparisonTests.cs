namespace KvStore.SystemTests.Comparison;

/// <summary><c>dotnet run --project KvStore.Tests -- compare 60</c> does the same for an hour.</summary>
public sealed class ServerComparisonTests
{
    private const int Seeds = 500;

    [Fact]
    public async Task Random_requests_have_the_replies_of_Redis()
    {
        await using var server = await RedisServer.StartAsync(RedisServer.Newest!);
        using var comparison = new ServerComparison(server.Port);

        Assert.Empty(Enumerable.Range(1, Seeds).Select(comparison.Compare).OfType<string>());
    }
}
