using KvStore.Resp;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Search;

/// <summary>Runs search commands on a <see cref="CommandHarness"/>.</summary>
internal static class SearchHarnessExtensions
{
    /// <summary>Runs command lines in the notation of <see cref="RedisClient"/>, which must succeed.</summary>
    public static void Given(this CommandHarness store, params string[] commands)
    {
        foreach (var command in commands)
        {
            var reply = store.Execute(RedisClient.SplitArguments(command));
            Assert.False(reply.Kind == ReplyKind.Error, $"{command}: {reply.ToText()}");
        }
    }

    public static string RunLine(this CommandHarness store, string command) =>
        store.Run(RedisClient.SplitArguments(command));

    /// <summary>Returns the keys that a query of the index <c>i</c> finds, in order, or else its error.</summary>
    public static string Find(this CommandHarness store, string query, string options = "DIALECT 2")
    {
        var reply = store.Execute(
            ["FT.SEARCH", "i", query, "NOCONTENT", "LIMIT", "0", "100000", .. RedisClient.SplitArguments(options)]);
        return reply.Kind == ReplyKind.Error ? reply.ToText() : string.Join(' ', GetKeys(reply));
    }

    public static IEnumerable<string> GetKeys(Reply reply) =>
        reply.For(isResp3: false).Items!.Skip(1).Select(key => key.ToText());

    /// <summary>Returns a value of <c>FT.INFO i</c>, as <see cref="CommandHarness.Format"/> does.</summary>
    public static string GetInfo(this CommandHarness store, string name)
    {
        var items = store.Execute("FT.INFO", "i").Items!;
        return CommandHarness.Format(items[Array.FindIndex(items, item => item.ToText() == name) + 1]);
    }

    /// <summary>Runs the next step of a build, as the leader does, or returns false if there is none.</summary>
    public static bool TryBuild(this CommandHarness store)
    {
        var step = IndexBuild.FindStep(store.Store.State.LogTail, store.NowMs);
        store.Write(step ?? (_ => { }));
        return step is not null;
    }

    /// <summary>Returns the stored rows of all indexes, each with its tree but without its index's ID.</summary>
    public static ILookup<string, string> GetIndexRows(this CommandHarness store)
    {
        using var view = store.Store.State.OpenView(store.Store.State.LastIndex, prefixOnly: false, nowMs: 0);
        var names = view.Catalog.Indexes.ToDictionary(index => Convert.ToHexString(index.Id.Span[..^1]));
        return view.AllRows().Where(row => ElementRow.IsIndexKey(row.Key.Span)).ToLookup(
            row => names[Convert.ToHexString(row.Key.Span[1..ElementRow.IdBytes])].Name.ToStringUtf8(),
            row => Convert.ToHexString(row.Key.Span[ElementRow.IdBytes..]) + Describe(row));

        // The list of a document's rows has digests, which depend on the index's ID.
        static string Describe(StateRow row) => row.Key.Span[ElementRow.IdBytes] == (byte)IndexTree.Documents
            ? $" {row.Value.Length}"
            : $" {Convert.ToHexString(row.Value.Span)}";
    }
}
