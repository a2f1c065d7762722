namespace KvStore.Transport;

/// <summary>
/// The memory that unauthenticated connections hold, and which of them has to make room. Not thread-safe.
/// </summary>
/// <remarks>
/// Connections are grouped by the binary logarithm of their size, and the oldest of the group that holds the most goes
/// first. A flood of any size therefore displaces its own connections, and not a login that needs more or less. Those
/// that are being served are spared, unless they hold three quarters of the share.
/// </remarks>
internal sealed class BufferShare
{
    private readonly Group[] _groups = [.. Enumerable.Range(0, 8 * sizeof(long)).Select(_ => new Group())];
    private readonly Group _served = new();
    private readonly Dictionary<AdmissionTicket, Holding> _holdings = [];

    public long Bytes { get; private set; }

    /// <summary>Records what a connection holds now.</summary>
    /// <param name="isBeingServed">Whether the server works on its request, which may then take effect.</param>
    public void Set(AdmissionTicket ticket, long bytes, bool isBeingServed)
    {
        _holdings.Remove(ticket, out var previous);
        var group = bytes <= 0 ? null : isBeingServed ? _served : _groups[long.Log2(bytes)];
        var node = previous.Node;
        if (group != previous.Group)
        {
            previous.Group?.Tickets.Remove(node!);
            node = group?.Tickets.AddLast(ticket);
        }

        previous.Group?.Bytes -= previous.Bytes;
        group?.Bytes += bytes;
        Bytes += bytes - previous.Bytes;
        if (bytes > 0)
        {
            _holdings[ticket] = new Holding(bytes, group, node);
        }
    }

    /// <summary>Returns the connection to displace, or null if none holds anything.</summary>
    public AdmissionTicket? FindVictim() =>
        (_served.Bytes > Bytes / 4 * 3 ? _served : _groups.MaxBy(static group => group.Bytes)!).Tickets.First?.Value;

    private readonly record struct Holding(long Bytes, Group? Group, LinkedListNode<AdmissionTicket>? Node);

    private sealed class Group
    {
        public LinkedList<AdmissionTicket> Tickets { get; } = []; // Oldest first.

        public long Bytes { get; set; }
    }
}
