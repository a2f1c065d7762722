using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// Charges a connection for the native memory of its TLS handshake, until it is disposed. Not thread-safe.
/// </summary>
/// <remarks>
/// Only a few hundred such charges fit in the share of unauthenticated connections. So that clients which reconnect
/// together do not displace each other, handshakes start in turns. A turn and the wait for one are both short, so
/// stalled handshakes keep nobody out.
/// </remarks>
internal sealed class TlsHandshake(ConnectionContext connection) : IDisposable
{
    /// <summary>The most that an unfinished handshake holds.</summary>
    public const int ChargedBytes = 192 << 10;

    // The first byte of a TLS handshake record (RFC 8446, section 5.1). No plaintext request starts with it.
    private const byte RecordType = 22;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan MaxTurnLength = TimeSpan.FromMilliseconds(250);

    // Silent connections can make every handshake wait this long, so it is well below the timeouts of probes and polls.
    private static readonly TimeSpan MaxTurnWait = TimeSpan.FromMilliseconds(750);

    private readonly CancellationTokenSource _deadline = new();
    private MemoryCharge _charge = new(connection.GetAccount(), MemoryUse.Input);
    private Timer? _turnTimer;
    private SemaphoreSlim? _turns; // Null unless this handshake has a turn.

    /// <summary>A token that is canceled when the handshake has taken too long.</summary>
    public CancellationToken Deadline => _deadline.Token;

    /// <summary>Creates the turns of one listener, whose handshakes then take a third of that share.</summary>
    public static SemaphoreSlim CreateTurns(MemoryBudget budget) =>
        new((int)Math.Clamp(budget.UnauthenticatedBytes / 3 / ChargedBytes, 1, 128));

    /// <summary>Waits for a turn, and then for the client's first byte, which stays in the input.</summary>
    /// <returns>False if the client does not speak TLS.</returns>
    /// <exception cref="OperationCanceledException">The client has stayed silent.</exception>
    /// <exception cref="IOException">The client has disconnected.</exception>
    public async Task<bool> StartAsync(SemaphoreSlim turns)
    {
        // The turn comes first, because a connection that has not been read holds no buffer.
        var waiting = turns.WaitAsync(MaxTurnWait, connection.ConnectionClosed);
        await ((Task)waiting).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (waiting.IsCompletedSuccessfully && await waiting)
        {
            _turns = turns;
            _turnTimer = new Timer(_ => EndTurn(), state: null, MaxTurnLength, period: TimeSpan.Zero);
        }

        _deadline.CancelAfter(Timeout);
        var input = connection.Transport.Input;
        var first = (await input.ReadAsync(Deadline)).Buffer;
        var isTls = !first.IsEmpty && first.FirstSpan[0] == RecordType;
        input.AdvanceTo(first.Start);
        _charge.Set(isTls ? ChargedBytes : 0);
        return isTls;
    }

    public void Dispose()
    {
        _charge.Set(0);
        EndTurn();
        _turnTimer?.Dispose();
        _deadline.Dispose();
    }

    private void EndTurn() => Interlocked.Exchange(ref _turns, null)?.Release();
}
