namespace KvStore.Tests.Redis;

/// <summary>Tests commands while the cluster still has nodes of release 1.0.</summary>
public sealed class MixedVersionTests
{
    [Theory]
    [InlineData("HEXPIRE h 10 FIELDS 1 a")]
    [InlineData("HSETEX h EX 10 FIELDS 2 b 2 a 1")]
    [InlineData("XADD s IDMP me first * a 1")]
    [InlineData("XCFGSET s IDMP-MAXSIZE 5")]
    [InlineData("FUNCTION FLUSH")]
    [InlineData("EVAL \"redis.call('SET', 'k', 'v') redis.pcall('HEXPIRE', 'h', 10, 'FIELDS', 1, 'a')\" 0")]
    public void A_write_that_older_nodes_cannot_read_is_rejected(string command)
    {
        using var store = new CommandHarness(format: 0);
        Assert.Equal(":1", store.Run("HSET", "h", "a", "1"));
        store.Run("XADD", "s", "1-1", "a", "1");
        var rows = store.CountRows();

        Assert.StartsWith(
            "-ERR Some nodes run an older version",
            store.Run(RedisClient.SplitArguments(command)),
            StringComparison.Ordinal);

        Assert.Empty(store.Changes);
        Assert.Equal(rows, store.CountRows());
    }
}
