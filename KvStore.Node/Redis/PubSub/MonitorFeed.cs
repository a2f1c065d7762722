using KvStore.Node.Peers;

namespace KvStore.Node.Redis;

/// <summary>
/// Passes the lines of <c>MONITOR</c> to the clients that run it. A monitor on the reader endpoint gets those of the
/// readers on all nodes, and any other monitor those of its own node. Thread-safe.
/// </summary>
/// <remarks>A node sends its readers' lines to the others only for as long as one of them keeps asking.</remarks>
internal sealed class MonitorFeed(PubSubBroker broker, PeerQueries peers, TimeProvider time)
{
    private static readonly ByteString ReadersChannel = ByteString.CopyFromUtf8("readers");
    private static readonly TimeSpan RenewalInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan LeaseDuration = TimeSpan.FromSeconds(10);
    private static readonly PeerQuery<bool, bool> StartQuery = new("monitor-start");
    private static readonly PeerNotice<bool> RenewalNotice = new("monitor-renewal");
    private static readonly PeerNotice<ReadOnlyMemory<byte>> LinesNotice = new("monitor-lines");

    private readonly Lock _gate = new();
    private volatile bool _isWantedElsewhere;
    private long _wantedAt;

    /// <summary>Returns whether any monitor wants the commands of a client.</summary>
    public bool IsWatched(bool isReader) => broker.HasMonitors || (isReader && _isWantedElsewhere);

    /// <summary>Has the other nodes send their readers' lines, before a reader subscribes.</summary>
    /// <remarks>A node that does not answer in time starts with the next renewal.</remarks>
    public Task RequestReadersAsync() => peers.AskOthersAsync(StartQuery, true);

    public void Subscribe(Subscriber subscriber, bool isReader) =>
        broker.Subscribe(ChannelKind.Monitor, isReader ? ReadersChannel : ByteString.Empty, subscriber);

    /// <summary>Sends the serialized lines of a client's commands to its monitors.</summary>
    public void Feed(ReadOnlyMemory<byte> lines, bool isReader)
    {
        broker.FeedMonitors(ByteString.Empty, lines);
        if (isReader)
        {
            broker.FeedMonitors(ReadersChannel, lines);
            if (_isWantedElsewhere)
            {
                peers.Tell(LinesNotice, lines);
            }
        }
    }

    /// <summary>Exchanges lines with the other nodes, until the node stops.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        peers.Handle(StartQuery, _ => Renew());
        peers.Handle(RenewalNotice, _ => Renew());
        peers.Handle(LinesNotice, lines => broker.FeedMonitors(ReadersChannel, lines));
        using var timer = new PeriodicTimer(RenewalInterval, time);
        while (await timer.WaitForNextTickAsync(stopping))
        {
            if (broker.GetActiveNames(ChannelKind.Monitor).Contains(ReadersChannel))
            {
                peers.Tell(RenewalNotice, true);
            }

            lock (_gate)
            {
                _isWantedElsewhere &= time.GetElapsedTime(_wantedAt) < LeaseDuration;
            }
        }
    }

    private bool Renew()
    {
        lock (_gate)
        {
            _wantedAt = time.GetTimestamp();
            _isWantedElsewhere = true;
            return true;
        }
    }
}
