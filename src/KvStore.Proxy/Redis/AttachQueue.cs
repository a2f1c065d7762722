using System.Threading.RateLimiting;

namespace KvStore.Proxy;

/// <summary>
/// Limits how many sessions attach to the leader at once. Otherwise thousands of idle sessions would delay those whose
/// clients are waiting, and their retries would flood a leader that refuses them. This class is thread-safe.
/// </summary>
internal sealed class AttachQueue : IDisposable
{
    /// <summary>The limit for the sessions whose clients are waiting, and separately for the idle ones.</summary>
    public const int MaxAttempts = 32;

    // The leader reads its log once for all the recoveries that are waiting.
    private const int MaxRecoveries = 256;

    private readonly ConcurrencyLimiter _urgent = CreateLimiter(MaxAttempts);
    private readonly ConcurrencyLimiter _idle = CreateLimiter(MaxAttempts);
    private readonly ConcurrencyLimiter _recovering = CreateLimiter(MaxRecoveries);

    /// <summary>Waits for a session's turn, which lasts until the result is disposed.</summary>
    /// <param name="urgent">Canceled once the client is waiting. The session then overtakes the idle ones.</param>
    public async Task<IDisposable> WaitForTurnAsync(CancellationToken urgent, CancellationToken cancellationToken)
    {
        using var idling = CancellationTokenSource.CreateLinkedTokenSource(urgent, cancellationToken);
        var waiting = _idle.AcquireAsync(permitCount: 1, idling.Token).AsTask();
        await ((Task)waiting).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return waiting.IsCompletedSuccessfully ? await waiting : await _urgent.AcquireAsync(1, cancellationToken);
    }

    /// <summary>Waits for the turn of a session that has requests in doubt.</summary>
    public async Task<IDisposable> WaitForRecoveryTurnAsync(CancellationToken cancellationToken) =>
        await _recovering.AcquireAsync(permitCount: 1, cancellationToken);

    public void Dispose()
    {
        _recovering.Dispose();
        _urgent.Dispose();
        _idle.Dispose();
    }

    private static ConcurrencyLimiter CreateLimiter(int limit) =>
        new(new() { PermitLimit = limit, QueueLimit = int.MaxValue });
}
