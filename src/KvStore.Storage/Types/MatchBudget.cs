namespace KvStore.Storage;

/// <summary>
/// Accounts for the work of <see cref="Glob"/> for one request or message, in operations of a few nanoseconds each.
/// A transaction is charged for the work. Work without one cannot leave its thread, so it has a limit instead.
/// </summary>
/// <param name="maxOperations">That limit.</param>
public sealed class MatchBudget(long maxOperations)
{
    /// <summary>Some tens of milliseconds of work.</summary>
    public const long BaseOperations = 16_000_000;

    /// <summary>The length of name for which the limits are sized. A longer one can exhaust them.</summary>
    public const int LongNameBytes = 1 << 10;

    // Enough for a few searches of a long name, or for hundreds of prefixes.
    private const long OperationsPerName = 4 * LongNameBytes;
    private const long OperationsPerStep = 400;

    private readonly Transaction? _txn;
    private readonly long _maxOperations = maxOperations;
    private long _remaining = maxOperations;

    /// <summary>Creates a budget that charges a transaction, and is never exhausted.</summary>
    public MatchBudget(Transaction txn)
        : this(OperationsPerStep) => _txn = txn;

    /// <summary>The work done within a limit, in <see cref="ExecutionBudget.Steps"/>.</summary>
    public long SpentSteps => (_maxOperations - _remaining) / OperationsPerStep;

    /// <summary>Whether the limit was exceeded. From then on, no pattern matches.</summary>
    public bool IsExhausted => _remaining < 0;

    /// <summary>Creates the budget of an ACL check, whose limit grows with the number of names to be matched.</summary>
    public static MatchBudget ForNames(int count) => new(BaseOperations + (count * OperationsPerName));

    /// <summary>Accounts for work, and returns whether it is within the limit.</summary>
    /// <exception cref="ExecutionInterruptedException">The transaction has exceeded its thread's budget.</exception>
    public bool TryCharge(long operations)
    {
        _remaining -= operations;
        if (_remaining < 0 && _txn is not null)
        {
            _txn.Budget.Steps += 1 - (_remaining / OperationsPerStep);
            _remaining = OperationsPerStep;
        }

        return _remaining >= 0;
    }
}
