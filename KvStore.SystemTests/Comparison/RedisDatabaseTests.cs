using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Checks the expectations of the <see cref="DatabaseScenarios"/> against a real Redis.</summary>
public sealed class RedisDatabaseTests : DatabaseScenarios
{
    private RedisServer _server = null!;

    public override async ValueTask DisposeAsync()
    {
        await base.DisposeAsync();
        await _server.DisposeAsync();
    }

    protected override async Task<int> StartServerAsync()
    {
        _server = await RedisServer.StartAsync(Prerequisites.RedisServer);
        return _server.Port;
    }
}
