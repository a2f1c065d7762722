using KvStore.Resp;

namespace KvStore.Tests.Redis;

/// <summary>
/// Two stores that differ only in the number of their keys and of the elements of their collections. They discard
/// writes, so every command finds the same data.
/// </summary>
/// <remarks>
/// Element <c>i</c> is named <c>e000000 + i</c> and has the score or stream ID <c>i + 1</c>. The string keys are named
/// in the same way. They and the fields of <c>hash</c> have TTLs. <c>gaps</c> is a list from whose middle an element
/// was removed, and all entries of <c>stream</c> are pending for the consumer <c>busy</c> of <c>group</c>.
/// </remarks>
public sealed class SizedStores : IDisposable
{
    public const int SmallSize = 1_000;
    public const int LargeSize = 100_000;
    public const int ElementsPerRequest = 5_000;

    /// <summary>The size of a cache that holds all the data.</summary>
    public const long AmpleCacheBytes = 1 << 30;

    internal CommandHarness Small { get; } = Create(SmallSize);

    internal CommandHarness Large { get; } = Create(LargeSize);

    public static string GetName(int number) => $"e{number:d6}";

    public void Dispose()
    {
        Small.Dispose();
        Large.Dispose();
    }

    private static CommandHarness Create(int size)
    {
        var store = new CommandHarness(cacheBytes: AmpleCacheBytes);
        foreach (var numbers in Enumerable.Range(0, size).Chunk(ElementsPerRequest))
        {
            var names = Array.ConvertAll(numbers, GetName);
            string[] pairs = [.. names.SelectMany(name => new[] { name, "1" })];
            Run(["MSETEX", $"{names.Length}", .. pairs, "EX", "1000"]);
            Run(["HSETEX", "hash", "EX", "1000", "FIELDS", $"{names.Length}", .. pairs]);
            Run(["RPUSH", "list", .. names]);
            Run(["RPUSH", "gaps", .. names]);
            Run(["SADD", "set", .. names]);
            Run(["ZADD", "zset", .. numbers.SelectMany(i => new[] { $"{i + 1}", GetName(i) })]);

            // A grid with a spacing of about 11 km.
            Run(["GEOADD", "geo", .. numbers.SelectMany(i => new[] { $"{i % 500}e-1", $"{i / 500}e-1", GetName(i) })]);
            var additions = numbers.Select(i => new[] { "XADD", "stream", $"{i + 1}", "f", "v" });
            AssertSuccess(store.ExecuteTransaction(additions));
        }

        Run("JSON.SET", "json", "$", $"[{string.Join(',', Enumerable.Repeat("""[1,true,"a",{}]""", size))}]");
        Run("FT.CREATE", "index", "PREFIX", "1", "doc", "SCHEMA", "n", "NUMERIC");
        Run("FT.ALIASADD", "alias", "index");
        Run("HSET", "doc", "n", "1");
        Run("LREM", "gaps", "1", GetName(100));
        Run("XGROUP", "CREATE", "stream", "group", "0");
        Run("XGROUP", "CREATE", "stream", "unread", "0");
        for (var delivered = 0; delivered < size; delivered += ElementsPerRequest)
        {
            Run("XREADGROUP", "GROUP", "group", "busy", "COUNT", $"{ElementsPerRequest}", "STREAMS", "stream", ">");
        }

        Run("XGROUP", "CREATECONSUMER", "stream", "group", "idle");
        Run("SADD", "few", GetName(1), GetName(500), "other");
        Run("ZADD", "zfew", "1", GetName(1), "2", GetName(500), "3", "other");
        Run("SCRIPT", "LOAD", "return 1");
        Run("FUNCTION", "LOAD", "#!lua name=library\nredis.register_function{function_name='one', "
            + "callback=function() return 1 end, flags={'no-writes'}}");
        store.Reopen();
        store.DiscardsWrites = true;
        return store;

        void Run(params string[] arguments) => AssertSuccess(store.Execute(arguments));
    }

    private static void AssertSuccess(Reply reply)
    {
        if (reply.Kind == ReplyKind.Error)
        {
            Assert.Fail(reply.ToString());
        }
    }
}
