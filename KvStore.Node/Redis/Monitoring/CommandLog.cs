using KvStore.Node.Peers;
using KvStore.Node.Runtime;
using KvStore.Resp;

namespace KvStore.Node.Redis;

/// <summary>
/// The most recent commands that were slow or large, for <c>SLOWLOG</c> and <c>COMMANDLOG</c>. Thread-safe.
/// </summary>
/// <remarks>
/// One slow command or disk delays all writes, and their entries would displace the one that names the cause. So the
/// slow log keeps only a sample of the <i>delayed</i> commands, which were fast themselves, in at most half its room.
/// </remarks>
internal sealed class CommandLog(CommandLogKind kind, string nodeId, ClusterTime clock)
{
    public const int DefaultThresholdMicroseconds = 10_000;
    public const int DefaultThresholdBytes = 1 << 20;

    /// <summary>The default number of entries that the log retains.</summary>
    public const int DefaultLength = 128;

    /// <summary>The limit on that number. An entry can take 7 KB.</summary>
    public const int MaxLength = 10_000;

    private const int MaxArguments = 32;
    private const int MaxArgumentBytes = 128;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly LinkedList<CommandLogEntry> _entries = []; // Newest first.
    private readonly LinkedList<CommandLogEntry> _copies = []; // Of other nodes' entries, newest first.
    private long _lastId = -1;
    private (TimeSpan Until, TimeSpan Total) _sample; // The latest delayed command that has been logged.
    private volatile int _length = DefaultLength;

    /// <summary>Gives the other nodes a copy of an entry.</summary>
    public static PeerNotice<CommandLogEntry> CopyNotice { get; } = new("commandlog-copy");

    /// <summary>The measurement from which a command is logged.</summary>
    public long Threshold { get; private set; } =
        kind == CommandLogKind.Slow ? DefaultThresholdMicroseconds : DefaultThresholdBytes;

    /// <summary>The number of entries to retain.</summary>
    public int Length => _length;

    /// <summary>Sets the threshold. A negative value disables the log.</summary>
    public void SetThreshold(long threshold) => Threshold = threshold < 0 ? long.MaxValue : threshold;

    /// <summary>Sets the number of entries to retain.</summary>
    public void SetLength(int length)
    {
        lock (_gate)
        {
            _length = length;
            Trim(_entries);
            Trim(_copies);
        }
    }

    /// <summary>
    /// Returns whether to add a command to the slow log. A delayed one must be the first for a second, or have taken
    /// twice as long as the previous one.
    /// </summary>
    public bool Admits(in CommandTimes times)
    {
        if (times.Total.TotalMicroseconds <= Threshold)
        {
            return false;
        }

        if (!IsDelayed(times))
        {
            return true;
        }

        var now = clock.Elapsed;
        lock (_gate)
        {
            if (now < _sample.Until && times.Total < 2 * _sample.Total)
            {
                return false;
            }

            _sample = (now + SampleInterval, times.Total);
            return true;
        }
    }

    /// <summary>Adds an entry, and evicts the oldest ones if the log is full.</summary>
    public CommandLogEntry Add(
        Arguments request,
        long value,
        string clientAddress,
        string clientName,
        ProxyEndpoint? endpoint,
        CommandTimes times = default)
    {
        var arguments = new byte[Math.Min(request.Count, MaxArguments)][];
        for (var i = 0; i < arguments.Length; i++)
        {
            arguments[i] = FormatArgument(request, i);
        }

        var name = clientName[..Math.Min(clientName.Length, MaxArgumentBytes)];
        lock (_gate)
        {
            var entry = new CommandLogEntry(
                kind, nodeId, ++_lastId, clock.NowUs, clock.UnixNowMs, value, arguments, clientAddress, name, endpoint)
            {
                Times = times,
                IsDelayed = kind == CommandLogKind.Slow && IsDelayed(times),
            };
            _entries.AddFirst(entry);
            Trim(_entries);
            return entry;
        }
    }

    /// <summary>Keeps another node's entry, so that its endpoint still shows it if that node fails.</summary>
    public void AddCopy(CommandLogEntry entry)
    {
        lock (_gate)
        {
            _copies.AddFirst(entry);
            Trim(_copies);
        }
    }

    /// <summary>Returns the newest entries, newest first.</summary>
    /// <param name="endpoint">The endpoint whose entries to return; null for those that this node has made.</param>
    public CommandLogEntry[] GetNewest(int count, ProxyEndpoint? endpoint)
    {
        lock (_gate)
        {
            var entries = endpoint is null
                ? _entries.AsEnumerable()
                : _entries.Concat(_copies).Where(entry => entry.Endpoint == endpoint).OrderByDescending(GetTime);
            return [.. entries.Take(count)];
        }

        static long GetTime(CommandLogEntry entry) => entry.TimeUs;
    }

    /// <summary>Returns this node's entries and its copies of other nodes' entries.</summary>
    public CommandLogEntry[] GetAll()
    {
        lock (_gate)
        {
            return [.. _entries, .. _copies];
        }
    }

    /// <summary>Removes the entries that <see cref="GetNewest"/> returns for an endpoint.</summary>
    public void Clear(ProxyEndpoint? endpoint)
    {
        lock (_gate)
        {
            Remove(_entries, entry => endpoint is null || entry.Endpoint == endpoint);
            Remove(_copies, entry => entry.Endpoint == endpoint);
            _sample = default;
        }
    }

    private static void Remove(LinkedList<CommandLogEntry> entries, Func<CommandLogEntry, bool> predicate)
    {
        var kept = entries.Where(entry => !predicate(entry)).ToList();
        entries.Clear();
        kept.ForEach(entry => entries.AddLast(entry));
    }

    private static byte[] FormatArgument(Arguments request, int index)
    {
        if (index == MaxArguments - 1 && request.Count > MaxArguments)
        {
            return Encoding.UTF8.GetBytes($"... ({request.Count - index} more arguments)");
        }

        var argument = request[index].Span;
        if (argument.Length <= MaxArgumentBytes)
        {
            return argument.ToArray();
        }

        var suffix = Encoding.UTF8.GetBytes($"... ({argument.Length - MaxArgumentBytes} more bytes)");
        return [.. argument[..MaxArgumentBytes], .. suffix];
    }

    private bool IsDelayed(in CommandTimes times) =>
        times.Running.TotalMicroseconds <= Threshold && times.Running < times.Total;

    private void Trim(LinkedList<CommandLogEntry> entries)
    {
        if (entries.First is { Value.IsDelayed: true })
        {
            var delayedCount = 0;
            Remove(entries, entry => entry.IsDelayed && ++delayedCount > _length / 2);
        }

        while (entries.Count > _length)
        {
            entries.RemoveLast();
        }
    }
}
