using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// A command on keys that waits while it finds nothing, and replies with a nil. Between <c>MULTI</c> and <c>EXEC</c>,
/// and in scripts, nothing waits.
/// </summary>
/// <param name="Wait">What it waits for; null when this request does not wait.</param>
internal sealed record BlockingCommand(
    string Name, int Arity, string Flags, int LastKey, DataHandler Run, Func<Arguments, KeyWait?> Wait)
    : DataCommand(Name, Arity, Flags, LastKey, Run)
{
    /// <summary>What is behind the command waits too.</summary>
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) => Wait(request) is { } wait
        ? connection.AnswerAsync((connection, request) => WaitAsync(connection, request.Copy(), wait), request)
        : base.ExecuteAsync(connection, request);

    public override Reply RunAtOnce(Transaction keys, Arguments request)
    {
        try
        {
            Wait(request); // It must make sense all the same.
            return Run(keys, request);
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
    }

    private async Task<Reply> WaitAsync(RedisConnection connection, Arguments request, KeyWait wait)
    {
        connection.Tracker?.ForgetKept();
        var open = new SubmittedCommand(
            connection,
            Name,
            isWrite: true,
            wait.Keys.First(),
            DataCommand.WithFlushAndErrorReplies(RunIfAllowed),
            request,
            wait);
        connection.Waiting = open;
        await open.SubmitAsync(); // From here on others may see that it waits, and end that.
        using var end = CancellationTokenSource.CreateLinkedTokenSource(connection.Closed);
        end.CancelAfter(wait.Patience);
        await using (end.Token.Register(() => open.EndWait(Reply.NullArray)))
        {
            var reply = await open.GetReplyAsync();
            await Task.Yield(); // This thread has other clients' replies to send.
            connection.Waiting = null;
            // Who is gone gets nothing more.
            return connection.Closed.IsCancellationRequested ? connection.End(reply) : reply;
        }

        // What the client may do can change while it waits.
        Reply RunIfAllowed(Transaction keys, Arguments request)
        {
            connection.Login.Refresh();
            connection.Login.Check(this, request);
            return (wait.Handler ?? Run)(keys, request);
        }
    }
}

/// <summary>
/// What a command waits for as long as it finds nothing, which it says with a nil: its keys, and for how long.
/// </summary>
/// <param name="Kind">Values of other kinds do not count; null when all do, and also that a key is gone.</param>
internal sealed record KeyWait(DataType? Kind, IEnumerable<ReadOnlyMemory<byte>> Keys, TimeSpan Patience)
{
    /// <summary>
    /// Takes the place of <see cref="DataCommand.Run"/>, if that has to remember something while it waits.
    /// </summary>
    public DataHandler? Handler { get; init; }

    private static readonly TimeSpan PatienceMax = TimeSpan.FromDays(49); // A timer knows no more.

    /// <summary>For <c>BLPOP</c> and its like: the keys, and the seconds at the end.</summary>
    /// <param name="count">How many keys count: of <c>BLMOVE</c> the first one.</param>
    public static KeyWait ForKeys(DataType kind, Arguments request, int count = int.MaxValue) =>
        new(kind, request.Rest.SkipLast(1).Take(count), Seconds(request, request.Count - 1));

    /// <summary>For <c>BLMPOP</c> and its like: the seconds, how many keys there are, and those.</summary>
    public static KeyWait ForCountedKeys(DataType kind, Arguments request) =>
        new(Patience: Seconds(request, 1), Kind: kind, Keys: request.GetKeys(2, CommandException.InvalidNumKeys));

    /// <summary>For how long a client wants to wait; 0 is for ever.</summary>
    public static TimeSpan ToTimeout(double seconds) =>
        seconds == 0 || seconds > PatienceMax.TotalSeconds ? Timeout.InfiniteTimeSpan : TimeSpan.FromSeconds(seconds);

    /// <summary>Takes something from the first key that holds anything.</summary>
    /// <returns>A nil when none does: that is what is waited for.</returns>
    public static Reply PopFromFirst<T>(
        IEnumerable<ReadOnlyMemory<byte>> keys,
        Func<ReadOnlyMemory<byte>, T?> find,
        Func<ReadOnlyMemory<byte>, T, Reply> take)
        where T : class
    {
        foreach (var key in keys)
        {
            if (find(key) is { } found)
            {
                return take(key, found);
            }
        }

        return Reply.NullArray;
    }

    private static TimeSpan Seconds(Arguments request, int index)
    {
        const NumberStyles Style =
            NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
        var isNumber = double.TryParse(request[index].Span, Style, CultureInfo.InvariantCulture, out var seconds);
        CommandException.ThrowIf(!isNumber || !double.IsFinite(seconds), "ERR timeout is not a float or out of range");
        CommandException.ThrowIf(seconds < 0, "ERR timeout is negative");
        CommandException.ThrowIf(seconds > long.MaxValue / 1000, "ERR timeout is out of range");
        return ToTimeout(seconds);
    }
}
