using KvStore.Node.Redis.Metadata;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Node.Redis.Acl;

/// <summary>What this node has refused lately, for <c>ACL LOG</c>. What comes again and again is one entry.</summary>
internal sealed class AclLog(ReplicationLoop loop)
{
    private const int LengthMax = 128;
    private const int SameForMs = 60_000;

    private readonly Lock _gate = new();
    private readonly LinkedList<Entry> _entries = []; // The newest first.
    private long _lastId = -1;

    /// <param name="reason">
    /// What it lacked: <c>command</c>, <c>key</c>, <c>channel</c>, or <c>auth</c> for the password.
    /// </param>
    /// <param name="context">Where the command stood: <c>toplevel</c>, <c>multi</c> or <c>lua</c>.</param>
    /// <param name="client">Who it was, as <c>CLIENT LIST</c> tells it.</param>
    public void Add(string reason, string context, string what, string user, string client)
    {
        var nowMs = loop.ClusterTimeMs;
        what = Command.Shorten(what);
        user = Command.Shorten(user); // They may be as long as a whole request.
        lock (_gate)
        {
            var same = _entries.FirstOrDefault(entry => nowMs - entry.LastMs < SameForMs
                && (entry.Reason, entry.Context, entry.What, entry.User) == (reason, context, what, user));
            if (same is not null)
            {
                _entries.Remove(same);
            }

            _entries.AddFirst((same ?? new Entry(++_lastId, reason, context, what, user, nowMs)) with
            {
                Count = (same?.Count ?? 0) + 1,
                Client = client,
                LastMs = nowMs,
            });
            if (_entries.Count > LengthMax)
            {
                _entries.RemoveLast();
            }
        }
    }

    /// <summary>Carries out <c>ACL LOG</c>.</summary>
    public Reply Answer(Arguments request)
    {
        var isReset = request.Count == 3 && request.Is(2, "RESET"u8);
        var count = request.Count == 2 || isReset ? 10 : (int)Math.Clamp(request.GetInteger(2), 0, LengthMax);
        lock (_gate)
        {
            if (isReset)
            {
                _entries.Clear();
                return Reply.Ok;
            }

            var nowMs = loop.ClusterTimeMs;
            return _entries.Take(count).Select(entry => Reply.Map(
                "count",
                entry.Count,
                "reason",
                entry.Reason,
                "context",
                entry.Context,
                "object",
                entry.What,
                "username",
                entry.User,
                "age-seconds",
                Reply.Double(string.Create(CultureInfo.InvariantCulture, $"{(nowMs - entry.LastMs) / 1e3}")),
                "client-info",
                entry.Client,
                "entry-id",
                entry.Id,
                "timestamp-created",
                entry.FirstMs,
                "timestamp-last-updated",
                entry.LastMs))
                .ToArray();
        }
    }

    private sealed record Entry(long Id, string Reason, string Context, string What, string User, long FirstMs)
    {
        public int Count { get; init; }

        public string Client { get; init; } = "";

        public long LastMs { get; init; }
    }
}
