using KvStore.Node.ExactlyOnce;
using KvStore.Transport;

namespace KvStore.Node.Replication;

/// <summary>
/// The way onto the replication loop: runs functions on the thread that owns the <see cref="Replica"/>, and returns
/// their results as tasks. Thread-safe. No member blocks on the loop.
/// </summary>
internal sealed class ReplicationLoop(Replica replica)
{
    // The loop adds a timeout to a timestamp, so it needs a finite one.
    private static readonly TimeSpan NoTimeout = TimeSpan.FromDays(100_000);

    /// <inheritdoc cref="Replica.UntilNextIteration"/>
    public TimeSpan UntilNextIteration => replica.UntilNextIteration;

    /// <inheritdoc cref="Replica.Post"/>
    public void Post(Action<Replica> action) => replica.Post(action);

    /// <inheritdoc cref="Replica.TryReceiveAtOnce"/>
    public bool TryReceiveAtOnce(string from, Message message) => replica.TryReceiveAtOnce(from, message);

    /// <summary>Evaluates a function on the loop, at the start of an iteration.</summary>
    /// <returns>The function's result or exception. Continuations never run on the loop.</returns>
    public Task<T> QueryAsync<T>(Func<Replica, T> function) =>
        RunOnLoopAsync<T>((replica, complete) => complete(() => function(replica)));

    /// <summary>Runs an action on the loop, at the start of an iteration.</summary>
    public Task InvokeAsync(Action<Replica> action) => QueryAsync(replica =>
    {
        action(replica);
        return true;
    });

    /// <summary>Waits until a session's position is visible here, then evaluates a function on the loop.</summary>
    /// <param name="after">The latest position that the session has seen; <c>default</c> if it has seen none.</param>
    /// <returns>The outcome, and the function's result if the outcome is <see cref="ReadOutcome.Ready"/>.</returns>
    public Task<(ReadOutcome Outcome, T? Result)> ReadAfterAsync<T>(LogPosition after, Func<Replica, T> read) =>
        RunOnLoopAsync<(ReadOutcome, T?)>((replica, complete) => replica.Reads.ReadAfter(
            after, outcome => complete(() => (outcome, outcome == ReadOutcome.Ready ? read(replica) : default))));

    /// <summary>Finds out which of a relayed session's unanswered requests have taken effect.</summary>
    /// <inheritdoc cref="SessionRecovery.Start" path="/param"/>
    public Task<RecoveryResult> RecoverAsync(RelayAttempt attempt, long answeredPosition) =>
        RunOnLoopAsync<RecoveryResult>((replica, complete) =>
            replica.Writes.Recovery.Start(attempt, answeredPosition, result => complete(() => result)));

    /// <summary>Waits until a condition is true or a timeout elapses, then evaluates a function on the loop.</summary>
    /// <param name="condition">Evaluated on the loop after each iteration.</param>
    /// <param name="timeout">It can be <see cref="Timeout.InfiniteTimeSpan"/>.</param>
    public Task<T> ReadWhenAsync<T>(Func<RaftStatus, bool> condition, TimeSpan timeout, Func<Replica, T> read) =>
        RunOnLoopAsync<T>((replica, complete) => replica.Reads.WaitUntil(
            condition,
            timeout == Timeout.InfiniteTimeSpan ? NoTimeout : timeout,
            () => complete(() => read(replica))));

    /// <summary>Waits without a timeout until a condition is true, then evaluates a function on the loop.</summary>
    /// <param name="condition">Evaluated on the loop after each iteration.</param>
    public Task<T> ReadWhenAsync<T>(
        Func<RaftStatus, bool> condition, Func<Replica, T> read, CancellationToken cancellationToken) =>
        ReadWhenAsync(condition, NoTimeout, read).WaitAsync(cancellationToken);

    /// <summary>Starts an operation on the loop that can complete in a later iteration.</summary>
    /// <param name="start">
    /// Starts the operation. To complete it, the operation calls the second argument, also on the loop, with a function
    /// that produces the result.
    /// </param>
    private Task<T> RunOnLoopAsync<T>(Action<Replica, Action<Func<T>>> start)
    {
        var completion = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Post(replica => Guard(() => start(replica, Complete)));
        return completion.Task;

        void Complete(Func<T> getResult) => Guard(() => completion.SetResult(getResult()));

        // An exception fails the caller's task. If it escaped into the loop, it would kill the process.
        void Guard(Action action)
        {
            try
            {
                action();
            }
            catch (Exception e)
            {
                completion.SetException(e);
            }
        }
    }
}
