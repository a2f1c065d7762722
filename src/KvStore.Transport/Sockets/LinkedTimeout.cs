namespace KvStore.Transport;

/// <summary>
/// A linked token source whose <c>CancelAfter</c> follows a given clock. The runtime's linked sources always follow the
/// system's, which keeps running while the leader is at a breakpoint.
/// </summary>
public sealed class LinkedTimeout : CancellationTokenSource
{
    private readonly CancellationTokenRegistration _first;
    private readonly CancellationTokenRegistration _second;

    /// <summary>Creates a source that either token cancels. It has no timeout yet.</summary>
    public LinkedTimeout(TimeProvider time, CancellationToken first, CancellationToken second = default)
        : base(Timeout.InfiniteTimeSpan, time)
    {
        _first = Link(first);
        _second = Link(second);
    }

    /// <inheritdoc />
    protected override void Dispose(bool disposing)
    {
        _first.Dispose();
        _second.Dispose();
        base.Dispose(disposing);
    }

    private CancellationTokenRegistration Link(CancellationToken token) =>
        token.UnsafeRegister(static source => ((LinkedTimeout)source!).Cancel(), this);
}
