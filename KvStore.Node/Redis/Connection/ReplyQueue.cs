using System.IO.Pipelines;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Resp;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// The replies to a client, which leave in the order of its commands: one that is ready waits until those before it
/// are. While no command is open, replies go straight to the output. Of the connection alone.
/// </summary>
/// <param name="channels">Take what replies tell others.</param>
/// <param name="statistics">Count the errors.</param>
/// <param name="wake">Has the connection look what is ready; any thread.</param>
internal sealed class ReplyQueue(PipeWriter output, PubSubBroker channels, ServerStatistics statistics, Action wake)
{
    /// <summary>What a read counts for among what is open: its reply may be far longer than the request.</summary>
    public const int ReadBytes = 64 << 10;

    private const int OpenMax = 1_000;
    private const int BytesMax = 4 << 20;

    private readonly Queue<OpenReply> _open = new();
    private Task? _watched;
    private SubmittedCommand? _newest;
    private long _bytes;

    public bool IsResp3 { get; set; }

    /// <summary>How many commands, with the one at hand, have no reply, since the client wants none.</summary>
    public int SilentFor { get; set; }

    /// <summary>Whether a command has no reply yet, or a reply waits behind one.</summary>
    public bool AreOpen => _open.Count > 0;

    /// <summary>
    /// Whether the client has to wait before it gets more: what is open is in memory (BOUNDED), and a long command
    /// takes its turn late.
    /// </summary>
    public bool AreFull => _open.Count > 0 && (_open.Count >= OpenMax || _bytes > BytesMax || _newest?.IsLong == true);

    /// <summary>Whether the oldest reply can leave.</summary>
    public bool AreReady => _open.Count > 0 && Oldest.IsCompleted;

    /// <summary>Ends when the oldest reply can leave.</summary>
    public Task Oldest =>
        _open.TryPeek(out var oldest) && oldest.Command is { } command ? command.Done : Task.CompletedTask;

    /// <summary>Adds a reply that is ready.</summary>
    public void Add(in Reply reply)
    {
        // What tells of subscriptions comes all the same.
        var isSilent = SilentFor > 0 && reply.Kind is not (ReplyKind.Push or ReplyKind.Sequence);
        if (_open.Count == 0)
        {
            Write(reply, isSilent);
        }
        else
        {
            Enqueue(new OpenReply(null, reply, isSilent, reply.Text.Length));
        }
    }

    /// <summary>Begins a command whose reply is yet to come.</summary>
    /// <returns>Ends when the client's next command may begin.</returns>
    public ValueTask AddAsync(SubmittedCommand command)
    {
        Enqueue(new OpenReply(_newest = command, default, SilentFor > 0, command.Bytes));
        return new(command.SubmitAsync());
    }

    /// <summary>Writes the oldest reply, once it can leave.</summary>
    public async ValueTask WriteOldestAsync()
    {
        var (command, reply, isSilent, bytes) = _open.Dequeue();
        _bytes -= bytes;
        Write(command is null ? reply : await command.GetReplyAsync(), isSilent);
    }

    /// <summary>Has the connection woken when the oldest reply can leave, if one is to come.</summary>
    public void Watch()
    {
        if (_open.Count > 0 && Oldest is var oldest && oldest != _watched)
        {
            _watched = oldest;
            oldest.GetAwaiter().UnsafeOnCompleted(wake);
        }
    }

    private void Write(in Reply reply, bool isSilent)
    {
        var told = reply.Publications is null ? reply : channels.Publish(reply);
        if (told.Kind == ReplyKind.Error)
        {
            statistics.Failed(told);
        }

        if (!isSilent)
        {
            told.WriteTo(output, IsResp3);
        }
    }

    private void Enqueue(in OpenReply open)
    {
        _open.Enqueue(open);
        _bytes += open.Bytes;
    }

    private readonly record struct OpenReply(SubmittedCommand? Command, Reply Reply, bool IsSilent, long Bytes);
}
