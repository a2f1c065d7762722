using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Commands.Scripts;

/// <summary>
/// The scripts that <c>EVALSHA</c> can run. They are rows of the state machine, so they are replicated and survive a
/// failover.
/// </summary>
internal static class ScriptCache
{
    private const int MaxTotalBytes = 16 << 20;
    private const int MinChargedBytes = 16 << 10; // Limits the cache to 1,024 scripts.
    private const int Sha1HexLength = 40;

    // Holds the total size that is charged for the scripts.
    private static readonly byte[] SizeRowKey = CreateRowKey("");

    /// <summary>Returns the source of a script, or null if it is not cached.</summary>
    /// <param name="sha1">The hexadecimal SHA-1 of the source, in either case.</param>
    public static ReadOnlyMemory<byte>? Find(Transaction txn, ReadOnlyMemory<byte> sha1) => sha1.Length == Sha1HexLength
        ? txn.Read(CreateRowKey(Encoding.Latin1.GetString(sha1.Span).ToLowerInvariant())).Value
        : null;

    /// <summary>
    /// Caches a script. If the cache is full, it is cleared first; clients resend a script when they get
    /// <c>NOSCRIPT</c>.
    /// </summary>
    public static void Add(Transaction txn, string sha1, ReadOnlyMemory<byte> source)
    {
        var rowKey = CreateRowKey(sha1);
        if (txn.Read(rowKey).Value is not null)
        {
            return;
        }

        var chargedBytes = Math.Max(source.Length, MinChargedBytes);
        var usedBytes = txn.Read(SizeRowKey).Value is { } text ? Arguments.ParseInteger(text.Span) : 0;
        if (usedBytes + chargedBytes > MaxTotalBytes)
        {
            Clear(txn);
            usedBytes = 0;
        }

        txn.PutRow(rowKey, source, DataType.String);
        txn.PutRow(SizeRowKey, Encoding.ASCII.GetBytes($"{usedBytes + chargedBytes}"), DataType.String);
    }

    public static void Clear(Transaction txn)
    {
        foreach (var row in txn.Scan(SizeRowKey, ElementRow.GetRange(ElementRow.ScriptsId)))
        {
            txn.DeleteRow(row.Key);
        }
    }

    private static byte[] CreateRowKey(string sha1) =>
        ElementRow.CreateKey(ElementRow.ScriptsId, Encoding.UTF8.GetBytes(sha1));
}
