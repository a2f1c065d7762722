namespace KvStore.Search;

/// <summary>Counts a query's work toward its transaction's time, and what it keeps toward its memory.</summary>
internal sealed class Meter(Transaction txn)
{
    /// <summary>What an item of a list or a dictionary takes besides its bytes.</summary>
    public const int ItemBytes = 96;

    private const int NanosecondsPerStep = 1_000;

    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private long _nanoseconds;
    private long _rowBytes;

    public Transaction Transaction => txn;

    /// <summary>The query's <c>TIMEOUT</c>; 0 if only the limit of all commands applies.</summary>
    public long TimeoutMs { get; set; }

    /// <summary>Whether the thread also serves other clients, and so must not wait.</summary>
    public bool IsOnSharedThread => txn.Budget.MaxSteps < long.MaxValue;

    /// <summary>Counts an estimate of the time that some work takes.</summary>
    public void Charge(long nanoseconds)
    {
        _nanoseconds += nanoseconds;
        if (_nanoseconds < NanosecondsPerStep)
        {
            return;
        }

        txn.Budget.Steps += _nanoseconds / NanosecondsPerStep;
        _nanoseconds %= NanosecondsPerStep;
        if (TimeoutMs > 0 && Stopwatch.GetElapsedTime(_startedAt).TotalMilliseconds > TimeoutMs)
        {
            throw new CommandException($"Timeout limit was reached: the query took more than {TimeoutMs} ms");
        }
    }

    /// <summary>Counts memory that the query keeps until it ends. A negative size gives some back.</summary>
    public void Retain(long bytes)
    {
        txn.Budget.RemainingReadBytes -= bytes;
        ThrowIfTooLarge();
    }

    /// <summary>Counts memory that the query keeps until it begins its next row.</summary>
    public void RetainForRow(long bytes)
    {
        _rowBytes += bytes;
        Retain(bytes);
    }

    public void BeginRow()
    {
        Retain(-_rowBytes);
        _rowBytes = 0;
    }

    /// <summary>Waits for a lock on a thread of the query's own, and can be ended meanwhile.</summary>
    /// <param name="tryEnter">Waits for at most a number of milliseconds.</param>
    public void Enter(Func<int, bool> tryEnter)
    {
        const int WaitMs = 10;
        LeaveSharedThread();
        while (!tryEnter(WaitMs))
        {
            Charge(WaitMs * 1_000_000L);
        }
    }

    /// <summary>Ends a query that is beyond a limit, where rows read as missing. The node words the error.</summary>
    public void ThrowIfTooLarge()
    {
        if (txn.Budget.IsTooLarge)
        {
            throw new ExecutionAbortedException("ERR the command reads too much");
        }
    }

    /// <summary>Has the query start over on a thread of its own, unless it is on one.</summary>
    public void LeaveSharedThread()
    {
        if (IsOnSharedThread)
        {
            throw new ExecutionInterruptedException(Interruption.OverBudget);
        }
    }
}
