using KvStore.Node.Redis.Connection;
using KvStore.Storage;

namespace KvStore.Node.Redis.PubSub;

/// <summary>
/// A client that has subscribed to channels. What they bring waits here until its connection writes it between two
/// replies: whoever publishes never waits for it, and when too much waits it is cut off (BOUNDED).
/// </summary>
internal sealed class Subscriber(RedisConnection connection)
{
    private const int WaitingBytesMax = 32 << 20;
    private const int OwnBytes = 32; // Of each message, which may be short.

    private readonly Lock _gate = new();
    private readonly HashSet<ByteString>[] _names =
        [.. Enum.GetValues<ChannelKind>().Select(_ => new HashSet<ByteString>(KeyComparer.Instance))];

    private List<ReadOnlyMemory<byte>> _waiting = [];
    private long _waitingBytes;

    public RedisConnection Connection => connection;

    /// <summary>What it has subscribed to; the connection's alone.</summary>
    public IReadOnlyCollection<ByteString> NamesOf(ChannelKind kind) => _names[(int)kind];

    /// <summary>Whether there is any of that.</summary>
    public bool IsActive => Array.Exists(_names, static names => names.Count > 0);

    /// <summary>Whether all channels and patterns that it has subscribed to are such; any thread.</summary>
    public bool HearsOnly(Func<ReadOnlyMemory<byte>, bool, bool> isSo)
    {
        lock (_gate)
        {
            return NamesOf(ChannelKind.Plain).Concat(NamesOf(ChannelKind.Sharded)).All(name => isSo(name.Memory, false))
                && NamesOf(ChannelKind.Pattern).All(name => isSo(name.Memory, true));
        }
    }

    /// <returns>Whether that is new.</returns>
    public bool Add(ChannelKind kind, ByteString name)
    {
        lock (_gate)
        {
            return _names[(int)kind].Add(name);
        }
    }

    /// <summary>From now on nothing of that comes to wait.</summary>
    /// <returns>Whether it was there.</returns>
    public bool Remove(ChannelKind kind, ByteString name)
    {
        lock (_gate)
        {
            return _names[(int)kind].Remove(name);
        }
    }

    /// <summary>Hands it a message; any thread.</summary>
    public void Hand(ChannelKind kind, ByteString name, ReadOnlyMemory<byte> message)
    {
        bool isTooMuch;
        lock (_gate)
        {
            if (_waitingBytes > WaitingBytesMax || !_names[(int)kind].Contains(name))
            {
                return; // It is about to end, or has unsubscribed meanwhile.
            }

            _waiting.Add(message);
            _waitingBytes += message.Length + OwnBytes;
            isTooMuch = _waitingBytes > WaitingBytesMax;
            if (_waiting.Count > 1 && !isTooMuch)
            {
                return; // The connection is awake.
            }
        }

        ThreadPool.UnsafeQueueUserWorkItem<Action>(
            static act => act(), isTooMuch ? connection.Abort : connection.Wake, preferLocal: false);
    }

    /// <summary>Writes all messages that wait; the connection alone.</summary>
    public void WriteTo(IBufferWriter<byte> output, bool isResp3)
    {
        foreach (var message in TakeAll())
        {
            output.Write(message.Span[0] == '+' ? "+"u8 : isResp3 ? ">"u8 : "*"u8);
            output.Write(message.Span[1..]);
        }
    }

    private List<ReadOnlyMemory<byte>> TakeAll()
    {
        lock (_gate)
        {
            var taken = _waiting;
            _waiting = taken.Count > 0 ? [] : taken;
            _waitingBytes = 0;
            return taken;
        }
    }
}
