using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// The scripts that <c>EVALSHA</c> can run. They are rows of the state machine, so they are replicated and survive a
/// failover. A command that cannot write uses the node's <see cref="LocalScriptCache"/> instead.
/// </summary>
internal static class ScriptCache
{
    private const int Sha1HexLength = 40;

    // Holds the total size that is charged for the scripts. Every other row is named by a SHA-1 in lower case.
    private static readonly byte[] SizeRowKey = [];

    /// <summary>Returns the source of a script, or null if it is not cached.</summary>
    /// <param name="sha1">The hexadecimal SHA-1 of the source, in either case.</param>
    public static ReadOnlyMemory<byte>? Find(Transaction txn, ReadOnlyMemory<byte> sha1)
    {
        Span<byte> rowKey = stackalloc byte[Sha1HexLength];
        var isValid = sha1.Length == Sha1HexLength && Ascii.ToLower(sha1.Span, rowKey, out _) == OperationStatus.Done;
        if (!isValid)
        {
            return null;
        }

        return FindRow(txn, rowKey)?.Value
            ?? (txn.Caller as IRedisCaller)?.LocalScripts.Find(Encoding.ASCII.GetString(rowKey));
    }

    /// <summary>
    /// Caches a script. If the cache is full, it is cleared first; clients resend a script when they get
    /// <c>NOSCRIPT</c>.
    /// </summary>
    /// <param name="isReadOnly">Whether the command is one that never writes.</param>
    public static void Add(Transaction txn, string sha1, ReadOnlyMemory<byte> source, bool isReadOnly)
    {
        if (txn.Caller is IRedisCaller caller && (isReadOnly || caller.ReadOnlyError is not null))
        {
            caller.LocalScripts.Add(sha1, source);
            return;
        }

        Span<byte> rowKey = stackalloc byte[Sha1HexLength];
        Encoding.ASCII.GetBytes(sha1, rowKey);
        if (FindRow(txn, rowKey) is not null)
        {
            return;
        }

        var rows = OpenRows(txn);
        var chargedBytes = Math.Max(source.Length, LocalScriptCache.MinChargedBytes);
        var usedBytes = rows.Find(SizeRowKey) is { } size ? Arguments.ParseInteger(size.Value.Span) : 0;
        if (usedBytes + chargedBytes > LocalScriptCache.MaxTotalBytes)
        {
            Clear(txn);
            usedBytes = 0;
        }

        rows.Put(rowKey.ToArray(), source);
        rows.Put(SizeRowKey, Encoding.ASCII.GetBytes($"{usedBytes + chargedBytes}"));
    }

    public static void Clear(Transaction txn)
    {
        (txn.Caller as IRedisCaller)?.LocalScripts.Clear();
        var rows = OpenRows(txn);
        foreach (var row in rows.Scan(KeyRange.All))
        {
            rows.Delete(row.Key);
        }
    }

    // A cached script never changes, so a command that finds its script does not conflict with the caching of others.
    private static Row? FindRow(Transaction txn, ReadOnlySpan<byte> rowKey) =>
        txn.OpenReservedRows(ElementRow.ScriptsId, ignoresAdditions: true).Find(rowKey) ?? OpenRows(txn).Find(rowKey);

    private static OrderedRows OpenRows(Transaction txn) => txn.OpenReservedRows(ElementRow.ScriptsId);
}
