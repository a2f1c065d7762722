using KvStore.Commands;
using KvStore.Node.Runtime;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The recent denials on this node, for <c>ACL LOG</c>. Repetitions of a denial are grouped into one entry.
/// Thread-safe.
/// </summary>
internal sealed class AclLog(ClusterTime clock)
{
    /// <summary>The number of entries that the log retains.</summary>
    public const int MaxEntries = 128;

    private const int GroupingWindowMs = 60_000;

    private readonly Lock _lock = new();
    private readonly LinkedList<LogEntry> _entries = []; // Newest first.
    private long _nextId;

    /// <summary>Records a denial.</summary>
    /// <param name="reason"><c>command</c>, <c>key</c>, <c>channel</c>, or <c>auth</c> for a wrong password.</param>
    /// <param name="context">One of the <see cref="AclContext"/> constants.</param>
    /// <param name="subject">The name of the command, key or channel.</param>
    /// <param name="clientInfo">The client, in the format of <c>CLIENT LIST</c>.</param>
    /// <param name="count">How often it has occurred.</param>
    public void Add(string reason, string context, string subject, string userName, string clientInfo, int count = 1)
    {
        var nowMs = clock.UnixNowMs;

        // The subject and the user name come from the client, and can be as long as a whole request.
        var key = new GroupKey(reason, context, Command.Truncate(subject), Command.Truncate(userName));
        lock (_lock)
        {
            var entry = _entries.FirstOrDefault(old => old.Key == key && nowMs - old.UpdatedAtMs < GroupingWindowMs)
                ?? new LogEntry(_nextId++, key, CreatedAtMs: nowMs);
            _entries.Remove(entry);
            _entries.AddFirst(entry with { Count = entry.Count + count, ClientInfo = clientInfo, UpdatedAtMs = nowMs });
            if (_entries.Count > MaxEntries)
            {
                _entries.RemoveLast();
            }
        }
    }

    public void Clear()
    {
        lock (_lock)
        {
            _entries.Clear();
        }
    }

    /// <summary>Returns the newest entries, newest first.</summary>
    public LogEntry[] GetNewest(int count)
    {
        lock (_lock)
        {
            return [.. _entries.Take(count)];
        }
    }

    /// <summary>Returns entries of any nodes in the format of <c>ACL LOG</c>.</summary>
    public Reply Describe(IEnumerable<LogEntry> entries)
    {
        var nowMs = clock.UnixNowMs;
        return entries.Select(entry => Describe(entry, nowMs)).ToArray();
    }

    private static Reply Describe(LogEntry entry, long nowMs)
    {
        var ageSeconds = Math.Max(0, nowMs - entry.UpdatedAtMs) / 1e3;
        return Reply.Map(
            "count", entry.Count,
            "reason", entry.Key.Reason,
            "context", entry.Key.Context,
            "object", entry.Key.Subject,
            "username", entry.Key.UserName,
            "age-seconds", Reply.Double(ageSeconds.ToString(CultureInfo.InvariantCulture)),
            "client-info", entry.ClientInfo,
            "entry-id", entry.Id,
            "timestamp-created", entry.CreatedAtMs,
            "timestamp-last-updated", entry.UpdatedAtMs);
    }

    public readonly record struct GroupKey(string Reason, string Context, string Subject, string UserName);

    /// <summary>A denial and its repetitions. Nodes exchange it as JSON.</summary>
    public sealed record LogEntry(
        long Id, GroupKey Key, long CreatedAtMs, long UpdatedAtMs = 0, int Count = 0, string ClientInfo = "");
}
