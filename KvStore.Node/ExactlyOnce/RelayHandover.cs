using KvStore.Node.Redis;

namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Orders the handover of the proxies' clients, so that a subscriber receives everything that they have published here
/// before it leaves. A subscriber that is about to leave starts a handover: all relayed clients finish their commands,
/// and no other attaches meanwhile. Thread-safe.
/// </summary>
internal sealed class RelayHandover(RedisServer server)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(5);

    private readonly Lock _gate = new();
    private Task _handover = Task.CompletedTask;

    /// <summary>Whether this node must refuse new sessions, whose messages the leaving ones would miss.</summary>
    public bool IsInProgress
    {
        get
        {
            lock (_gate)
            {
                return !_handover.IsCompleted;
            }
        }
    }

    /// <summary>Starts a handover unless one is in progress.</summary>
    /// <returns>A task that completes when the subscribers may leave.</returns>
    public Task JoinAsync()
    {
        lock (_gate)
        {
            return _handover = _handover.IsCompleted ? Task.Run(RunAsync) : _handover;
        }
    }

    /// <summary>Returns whether a relayed client that has been asked to leave may yet publish a message.</summary>
    /// <remarks>
    /// A blocked or exporting client has no other command in flight, and is handed over before its next one. A
    /// disconnected client never learns that its message was published.
    /// </remarks>
    public static bool MayPublish(RedisConnection connection) => connection is
    {
        Relay.HasFinishedCommands: false, BlockedCommand: null, IsExporting: false,
        Disconnected.IsCancellationRequested: false,
    };

    private async Task RunAsync()
    {
        List<RedisConnection> relayed;
        lock (_gate) // A session that attaches concurrently is either listed here, or sees IsInProgress.
        {
            relayed = [.. server.Connections.Where(connection => connection.RequiresLeader)];
        }

        relayed.ForEach(connection => connection.RequestClose());

        // A long command can take longer. The proxy's subscribers leave earlier than this.
        var startedAt = server.Time.GetTimestamp();
        while (relayed.Exists(MayPublish) && server.Time.GetElapsedTime(startedAt) < server.Options.WriteTimeout)
        {
            await Task.Delay(PollInterval, server.Time);
        }

        // Otherwise a subscriber could overtake a message on its way to the next leader, and receive it there again.
        await server.PubSub.FlushToPeersAsync();
    }
}
