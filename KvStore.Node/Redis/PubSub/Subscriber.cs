using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// One client's subscriptions and undelivered messages. Messages are buffered until the connection writes them between
/// two replies, so a publisher never waits for a subscriber. Both are charged to the client, so one that falls
/// far behind is evicted when memory runs out.
/// </summary>
/// <param name="scheduleWrite">
/// Makes the connection write the buffered messages later. Called on the publisher's thread, so it must not block.
/// </param>
internal sealed class Subscriber(MemoryAccount account, Action scheduleWrite)
{
    // A longer message is sent from where it is, and so are the shared ones in a longer backlog while memory is
    // scarce.
    private const int MaxCopiedBytes = 64 << 10;

    // The same at any time. A copy is charged only once it is sent, and every thread can be making one.
    private const int MaxCopiedBacklogBytes = 1 << 20;

    // Estimates of the objects that surround a message or a name, here and in the broker.
    private const int MessageOverheadBytes = 32;
    private const int NameOverheadBytes = 256;

    private static readonly List<ReadOnlyMemory<byte>> NoMessages = [];

    private readonly Lock _lock = new();

    // Indexed by ChannelKind. Only the connection modifies the sets, so it can read them without the lock.
    private readonly HashSet<ByteString>[] _names =
        [.. Enum.GetValues<ChannelKind>().Select(_ => new HashSet<ByteString>(KeyComparer.Instance))];

    private List<ReadOnlyMemory<byte>> _buffered = [];
    private long _bufferedBytes; // Without the shared buffers.
    private long _nameBytes;
    private bool _isKilled;
    private MemoryCharge _bufferedCharge = new(account, MemoryUse.Messages);
    private MemoryCharge _nameCharge = new(account, MemoryUse.State);

    /// <summary>Called with each subscription that is added (true) or removed (false).</summary>
    public Action<ChannelKind, ByteString, bool>? Changed { get; set; }

    /// <summary>Closes the client's connection. Thread-safe.</summary>
    public Action? Disconnect { get; init; }

    /// <summary>Whether the client has at least one subscription.</summary>
    public bool IsActive => Array.Exists(_names, static names => names.Count > 0);

    /// <summary>Whether there is a subscription other than that of <c>MONITOR</c>.</summary>
    public bool HasChannels => GetNames(ChannelKind.Plain).Count > 0
        || GetNames(ChannelKind.Pattern).Count > 0
        || GetNames(ChannelKind.Sharded).Count > 0;

    /// <summary>Whether the client is being disconnected for its memory, and so takes no more messages.</summary>
    public bool IsEvicted => account.IsEvicted;

    /// <summary>Whether the client was killed, so that its subscriptions no longer count. Thread-safe.</summary>
    public bool IsKilled => Volatile.Read(ref _isKilled);

    /// <summary>Sets <see cref="IsKilled"/>, and returns false if it was set before. Thread-safe.</summary>
    public bool TryMarkKilled() => !Interlocked.Exchange(ref _isKilled, true);

    /// <summary>Returns the subscribed channels or patterns. Only the client's connection may enumerate them.</summary>
    public IReadOnlyCollection<ByteString> GetNames(ChannelKind kind) => _names[(int)kind];

    /// <summary>Returns whether every subscribed channel and pattern satisfies a predicate. Thread-safe.</summary>
    /// <param name="predicate">Receives the name, and whether it is a pattern.</param>
    public bool AllSubscriptionsSatisfy(Func<ReadOnlyMemory<byte>, bool, bool> predicate)
    {
        lock (_lock)
        {
            var channels = GetNames(ChannelKind.Plain).Concat(GetNames(ChannelKind.Sharded));
            return channels.All(channel => predicate(channel.Memory, false))
                && GetNames(ChannelKind.Pattern).All(pattern => predicate(pattern.Memory, true));
        }
    }

    /// <summary>Adds a subscription, or removes it so that no more of its messages are buffered.</summary>
    /// <returns>False if that changes nothing.</returns>
    public bool SetSubscribed(ChannelKind kind, ByteString name, bool isSubscribed)
    {
        Changed?.Invoke(kind, name, isSubscribed);
        lock (_lock)
        {
            var isChanged = isSubscribed ? _names[(int)kind].Add(name) : _names[(int)kind].Remove(name);
            var bytes = isChanged ? name.Length + NameOverheadBytes : 0;
            _nameBytes += isSubscribed ? bytes : -bytes;
            _nameCharge.Set(_nameBytes);
            return isChanged;
        }
    }

    /// <summary>Buffers a message, which is serialized as RESP3. Thread-safe.</summary>
    public void Enqueue(ChannelKind kind, ByteString name, ReadOnlyMemory<byte> message)
    {
        lock (_lock)
        {
            if (IsEvicted || !_names[(int)kind].Contains(name))
            {
                return; // The client is being disconnected, or has just unsubscribed.
            }

            _buffered.Add(message);
            var shared = SharedBuffer.Find(message);
            shared?.Charge.Retain(account, MemoryUse.Messages);
            _bufferedBytes += MessageOverheadBytes + (shared is null ? message.Length : 0);
            _bufferedCharge.Set(_bufferedBytes);
            if (_buffered.Count > 1)
            {
                return; // The first buffered message has already woken the connection.
            }
        }

        scheduleWrite();
    }

    /// <summary>Writes all buffered messages. Only the client's connection may call this.</summary>
    public void WriteTo(IBufferWriter<byte> output, bool isResp3)
    {
        // A push differs from a RESP2 array only in its first byte. A MONITOR line is a simple string in both versions.
        var totalBytes = 0L;
        foreach (var message in DequeueAll())
        {
            totalBytes += message.Length;
            var isSentInPlace = message.Length > MaxCopiedBytes
                || (totalBytes > MaxCopiedBytes
                    && (totalBytes > MaxCopiedBacklogBytes || account.Budget.WouldBeScarce(totalBytes))
                    && SharedBuffer.Find(message) is not null);
            var copiedBytes = isSentInPlace ? 1 : message.Length;
            var buffer = output.GetSpan(copiedBytes);
            message.Span[..copiedBytes].CopyTo(buffer);
            if (!isResp3 && buffer[0] == '>')
            {
                buffer[0] = (byte)'*';
            }

            output.Advance(copiedBytes);
            if (copiedBytes < message.Length)
            {
                ReplyWriter.WriteLarge(output, message[copiedBytes..]);
            }

            Release(message);
        }
    }

    /// <summary>Drops the buffered messages. Call it after the last subscription has been removed.</summary>
    public void DiscardMessages() => DequeueAll().ForEach(Release);

    private void Release(ReadOnlyMemory<byte> message) =>
        SharedBuffer.Find(message)?.Charge.Release(account, MemoryUse.Messages);

    // Never returns the live list, even when it is empty, because publishers keep appending to it.
    private List<ReadOnlyMemory<byte>> DequeueAll()
    {
        lock (_lock)
        {
            if (_buffered.Count == 0)
            {
                return NoMessages;
            }

            var messages = _buffered;
            _buffered = [];
            _bufferedBytes = 0;
            _bufferedCharge.Set(0);
            return messages;
        }
    }
}
