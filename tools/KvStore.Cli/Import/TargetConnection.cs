using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>A connection to the target's leader that retries across failovers. Not thread-safe.</summary>
internal sealed class TargetConnection(IWriteTarget target, CancellationToken cancellationToken) : IDisposable
{
    private const string OutOfSpaceError = "OOM ";

    private static readonly TimeSpan RetryTimeout = TimeSpan.FromMinutes(1); // Outlasts a restart of the target.
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(200);
    private static readonly string[] TransientErrors = ["READONLY", "LOADING", "TRYAGAIN", "UNKNOWN", "MASTERDOWN"];

    private RespClient? _leader;

    /// <summary>The database of the commands. None is sent until the target has selected it.</summary>
    public int Database { get; set; }

    /// <inheritdoc cref="IWriteTarget.HasSlots"/>
    public bool HasSlots { get; set; } = target.HasSlots;

    /// <summary>How many attempts have failed, any of which may have taken effect.</summary>
    public int FailureCount { get; private set; }

    /// <summary>Sends a pipeline of commands and returns one reply for each.</summary>
    /// <remarks>
    /// A connection failure or a transient error resends the whole pipeline, so commands may run more than once.
    /// </remarks>
    /// <exception cref="IOException">The target is full, or every attempt has failed for a minute.</exception>
    public Reply[] Send(params IReadOnlyList<ReadOnlyMemory<byte>[]> commands) =>
        Send(leader => leader.ExecuteAll(commands));

    /// <summary>Repeats an exchange with the leader until it returns replies without a transient error.</summary>
    /// <exception cref="IOException">The target is full, or every attempt has failed for a minute.</exception>
    public Reply[] Send(Func<RespClient, Reply[]> attempt)
    {
        long? failedAt = null; // The first failure can itself be a timeout of a minute.
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            string error;
            try
            {
                _leader ??= target.ConnectToLeader();
                _leader.Select(Database);
                var replies = attempt(_leader);
                var failed = Array.FindIndex(
                    replies, reply => IsTransientError(reply) || IsOutOfSpaceError(reply) || IsMovedError(reply));
                if (failed < 0)
                {
                    return replies;
                }

                error = replies[failed].ToText();
            }
            catch (IOException e)
            {
                error = e.Message;
            }

            if (error.StartsWith("MOVED ", StringComparison.Ordinal))
            {
                throw new IOException(
                    $"Slots of the target {target} have moved or failed over meanwhile. Run the command again.");
            }

            // Every further key would be refused too, and one that is rebuilt in several commands would be cut short.
            if (error.StartsWith(OutOfSpaceError, StringComparison.Ordinal))
            {
                throw new IOException($"The target {target} is full. Make space, and run the command again: {error}");
            }

            _leader?.Dispose();
            _leader = null;
            FailureCount++;
            if (Stopwatch.GetElapsedTime(failedAt ??= Stopwatch.GetTimestamp()) > RetryTimeout)
            {
                throw new IOException($"The target {target} has not accepted writes for a minute: {error}");
            }

            Thread.Sleep(RetryInterval);
        }
    }

    /// <summary>Sends a command of space-separated words like <c>Send</c>, and returns its reply.</summary>
    /// <exception cref="IOException">The reply is an error.</exception>
    public Reply SendOrThrow(string command) => Send(RespClient.Command(command))[0] is var reply
        && reply.Kind != ReplyKind.Error
            ? reply
            : throw new IOException($"{target} rejected {command.Split(' ')[0]}: {reply.ToText()}");

    /// <summary>Sends a command that cleans up once, even after cancellation. Ignores failure.</summary>
    public void SendBestEffort(ReadOnlyMemory<byte>[] command)
    {
        try
        {
            _leader ??= target.ConnectToLeader();
            _leader.Select(Database);
            _leader.ExecuteAll(command);
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            _leader?.Dispose();
            _leader = null;
        }
    }

    public void Dispose() => _leader?.Dispose();

    private static bool IsMovedError(Reply reply) =>
        reply.Kind == ReplyKind.Error && reply.Text.Span.StartsWith("MOVED "u8);

    private static bool IsOutOfSpaceError(Reply reply) =>
        reply.Kind == ReplyKind.Error && reply.ToText().StartsWith(OutOfSpaceError, StringComparison.Ordinal);

    private static bool IsTransientError(Reply reply) => reply.Kind == ReplyKind.Error
        && TransientErrors.Any(code => reply.ToText().StartsWith(code, StringComparison.Ordinal));
}
