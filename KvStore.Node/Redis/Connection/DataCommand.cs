using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>Reads and changes keys.</summary>
internal delegate Reply DataHandler(Transaction keys, Arguments request);

/// <summary>
/// A command on keys, or one whose reply follows from its arguments alone. It may run on any thread, and several times,
/// so <c>MULTI</c> and scripts can have it too.
/// </summary>
internal record DataCommand(string Name, int Arity, string Flags, int LastKey, DataHandler Run)
    : Command(Name, Arity, Flags, LastKey)
{
    private const long ReadBytesMax = 128 << 20;

    /// <summary>
    /// What it does to keys. Errors are replies: those before and behind it in a <c>MULTI</c> stay as they are.
    /// </summary>
    public DataHandler Run { get; } = WithFlushAndErrorReplies(Run);

    /// <summary>The same in a <c>MULTI</c> or a script, where nothing waits.</summary>
    public virtual Reply RunAtOnce(Transaction keys, Arguments request) => Run(keys, request);

    /// <summary>Whether scripts may call it.</summary>
    public bool IsForScripts { get; } = !Flags.Contains("noscript", StringComparison.Ordinal);

    /// <summary>
    /// A write goes to the leader's loop. So does a read behind an open write: it sees that write, and holds up none.
    /// All others are answered at once with what this node shows.
    /// </summary>
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        connection.Track(this, request);
        if (IsWrite || (LastKey != 0 && connection.Replies.AreOpen))
        {
            var copy = request.Copy();
            var key = FirstKey < copy.Count ? copy[FirstKey] : default;
            return connection.Replies.AddAsync(
                new SubmittedCommand(connection, Name, IsWrite, key, Run, copy) { Bytes = BytesOf(copy) });
        }

        if (!ReadsSeveralOf(request) && connection.TryRead(Run, request, out var reply))
        {
            connection.Replies.Add(reply);
            return ValueTask.CompletedTask;
        }

        return connection.AnswerAsync(
            (connection, request) => connection.ReadConsistentAsync(Run, request, isInPlace: ReadsSeveralOf(request)),
            request);
    }

    private bool ReadsSeveralOf(Arguments request) => ReadsSeveral && request.Count > 2;

    /// <summary>What a request counts for while it is open.</summary>
    public long BytesOf(Arguments request) =>
        request.ByteCount + (IsWrite ? 0 : (request.Count - 1L) * ReplyQueue.ReadBytes);

    /// <summary>
    /// Carries out a function, or refuses one that reads or writes too much, since all others wait for it (BOUNDED), or
    /// what older nodes cannot read.
    /// </summary>
    public static Reply RunWithinLimits(DataHandler run, Transaction keys, Arguments request)
    {
        keys.RemainingReadBytes = ReadBytesMax;
        string refusal;
        try
        {
            var reply = run(keys, request);
            if (!keys.IsTooLarge && !keys.NeedsNewerFormat)
            {
                return reply;
            }

            refusal = keys.NeedsNewerFormat
                ? "ERR Some nodes run an older version, which does not know this, or are away since the upgrade: start all with the new one."
                : keys.WrittenBytes > Transaction.MaxWrittenBytes
                ? $"ERR a transaction writes at most {Transaction.MaxWrittenBytes} bytes of keys and values"
                : $"ERR the keys hold more than {ReadBytesMax} bytes: send fewer at once";
        }
        catch (ScriptLimitException e)
        {
            refusal = e.Message;
        }

        keys.Begin(keys.NowMs);
        return Reply.Error(refusal);
    }

    /// <summary>Makes errors out of what a function on keys throws.</summary>
    public static DataHandler WithFlushAndErrorReplies(DataHandler run) => (keys, request) =>
    {
        try
        {
            var reply = run(keys, request);
            keys.FlushCollections();
            return reply;
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
        catch (WrongTypeException)
        {
            return Reply.Error(CommandException.WrongType);
        }
    };
}
