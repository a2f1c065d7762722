using KvStore.Resp;
using KvStore.Storage;
using Lua;

namespace KvStore.Scripting;

/// <summary>The state of one execution of a script: its transaction, its settings and its resource usage.</summary>
/// <remarks>
/// Time is measured in the steps of <see cref="ExecutionBudget.Steps"/>, each roughly a microsecond of work. CPU time
/// and allocations are read per thread, so a context must be created and used on a single thread.
/// <para>
/// A script can be stopped only when it is charged. Host functions charge it as they loop, and the interpreter calls
/// a hook after a number of instructions. One instruction can read a whole string or table, so that number falls as
/// the script's strings and its memory grow.
/// </para>
/// </remarks>
internal sealed class ScriptContext(Transaction txn, ScriptCommandExecutor executor)
{
    /// <summary>The estimated cost of converting or examining one character of a string.</summary>
    public const int NanosecondsPerCharacter = 2;

    /// <summary>The estimated cost of converting or comparing one value.</summary>
    public const int NanosecondsPerValue = 50;

    private const int NanosecondsPerInstruction = 10;
    private const int NanosecondsPerStep = 1_000;
    private const int MinChargedNanoseconds = 4 * NanosecondsPerStep; // Smaller charges are collected first.

    private const int MaxInstructionsPerHook = 500;
    private const int MaxCharactersPerHook = 32 << 20; // Hashing them takes some tens of milliseconds.
    private const int MemoryBytesPerCharacter = 128; // Scanning so much of a table costs as much as one character.

    private const int MaxSteps = 1_000_000;
    private const int BaseMemoryBytes = 128 << 20; // Includes garbage.
    private const int MaxWrites = 50_000; // Written rows plus published messages.

    // A value is copied as it passes between Redis and Lua, whose strings take two bytes for each byte.
    private const int MemoryPerValueByte = 4;
    private const int MaxMemoryBytes = BaseMemoryBytes + (MemoryPerValueByte * Limits.MaxValueBytes);

    // Measured CPU time counts at a quarter of its value, so it only overrides estimates that are far too low.
    private const int CpuMicrosecondsPerStep = 4;

    private const string WriteLimitExceeded = "ERR script exceeded the write limit";

    // The Lua registry holds host data and is invisible to scripts.
    private const int RegistryKey = 1;

    private static readonly LuaFunction Hook = LuaFactory.CreateFunction("hook", ChargeInstructions);

    private readonly long _allocatedBytesAtStart = GC.GetAllocatedBytesForCurrentThread();
    private long _memoryLimitBytes = BaseMemoryBytes;
    private TimeSpan _chargedCpuTime = ThreadCpuTime.Now;
    private long _estimatedSteps; // Charged since _chargedCpuTime was read.
    private long _pendingNanoseconds;
    private LuaState? _state;
    private int _instructionsPerHook = MaxInstructionsPerHook;

    /// <summary>Messages from <c>PUBLISH</c>, which are delivered after the script has finished; or null.</summary>
    public List<Publication>? Publications { get; private set; }

    /// <summary>The script's own globals, which fall back to the shared ones.</summary>
    public required LuaTable Globals { get; init; }

    /// <summary>The transaction in which the script runs.</summary>
    public Transaction Transaction => txn;

    /// <summary>Whether write commands are rejected.</summary>
    public bool IsReadOnly { get; set; }

    /// <summary>Whether the script may add data above the quota.</summary>
    public bool AllowsOom { get; set; }

    /// <summary>Whether the script has selected RESP3 replies with <c>redis.setresp</c>.</summary>
    public bool IsResp3 { get; set; }

    /// <summary>The functions registered so far while a library is loading. Null at any other time.</summary>
    public List<LibraryFunction>? RegisteredFunctions { get; set; }

    /// <summary>The current nesting of <see cref="LuaCall.Invoke"/>.</summary>
    public int CallDepth { get; set; }

    /// <summary>The generator seeded by <c>math.randomseed</c>, or null if the script has not called it.</summary>
    public Random? Random { get; set; }

    /// <summary>The client that runs the script, or null if it is unknown.</summary>
    public IScriptCaller? Caller => txn.Caller as IScriptCaller;

    public CjsonOptions CjsonOptions => field ??= new();

    /// <summary>Returns the context of the script that is running in a Lua state.</summary>
    public static ScriptContext From(LuaState state) => state.Registry[RegistryKey].Read<ScriptContext>();

    public static void Detach(LuaState state) => state.Registry[RegistryKey] = LuaValue.Nil;

    /// <summary>Makes this context available to host functions through <see cref="From"/>, and sets the hook.</summary>
    public void Attach(LuaState state)
    {
        _state = state;
        state.Registry[RegistryKey] = LuaValue.FromObject(this);
        state.SetHook(Hook, "", _instructionsPerHook);
    }

    /// <summary>Declares the length of a string that the script can use. A long one makes the hook run more.</summary>
    public void DeclareString(long length)
    {
        if (length * _instructionsPerHook > MaxCharactersPerHook && _instructionsPerHook > 1)
        {
            _instructionsPerHook = (int)Math.Max(MaxCharactersPerHook / length, 1);
            _state?.SetHook(Hook, "", _instructionsPerHook);
        }
    }

    /// <summary>Accounts for work like <see cref="Charge"/>, but is cheap enough to call in an inner loop.</summary>
    public void ChargeNanoseconds(long nanoseconds)
    {
        _pendingNanoseconds += nanoseconds;
        if (_pendingNanoseconds >= MinChargedNanoseconds)
        {
            ChargePending();
        }
    }

    /// <summary>Accounts for work, and enforces the time and memory limits.</summary>
    /// <param name="steps">The estimated cost. Pass 0 to charge only the CPU time used since the last call.</param>
    /// <exception cref="ScriptLimitException">The script has exceeded a limit.</exception>
    /// <exception cref="ExecutionInterruptedException">The script has exceeded this thread's step budget.</exception>
    public void Charge(long steps)
    {
        txn.Budget.Steps += steps;
        _estimatedSteps += steps;
        var cpuTime = ThreadCpuTime.Now;
        if (cpuTime != _chargedCpuTime)
        {
            var measuredSteps = (long)(cpuTime - _chargedCpuTime).TotalMicroseconds / CpuMicrosecondsPerStep;
            txn.Budget.Steps += Math.Max(measuredSteps - _estimatedSteps, 0);
            _chargedCpuTime = cpuTime;
            _estimatedSteps = 0;
        }

        if (txn.Budget.Steps > MaxSteps)
        {
            throw new ScriptLimitException(
                "ERR script exceeded the time limit of about a second. Nothing was changed.");
        }

        var allocatedBytes = GC.GetAllocatedBytesForCurrentThread() - _allocatedBytesAtStart;
        if (allocatedBytes > _memoryLimitBytes)
        {
            throw CreateLimitException("ERR script exceeded the memory limit", allocatedBytes, _memoryLimitBytes);
        }

        DeclareString(allocatedBytes / MemoryBytesPerCharacter); // Memory is the only bound on the size of a table.
    }

    /// <summary>Raises the memory limit for data that the script receives, if there is a large amount of it.</summary>
    public void AllowMemoryFor(long bytes)
    {
        if (bytes > Limits.LargeBytes)
        {
            _memoryLimitBytes = Math.Min(_memoryLimitBytes + (MemoryPerValueByte * bytes), MaxMemoryBytes);
        }
    }

    /// <summary>Executes a Redis command for the script. A command's failure is returned as an error reply.</summary>
    /// <exception cref="ScriptLimitException">The script has exceeded the write limit.</exception>
    public Reply Execute(Arguments request)
    {
        try
        {
            var reply = executor(txn, request, IsReadOnly);
            if (reply.Publications is { } publications)
            {
                Publications ??= [];
                Publications.AddRange(publications);
                reply = reply.Number; // Delivery has not happened yet, so these are the current subscribers.
            }

            var writeCount = txn.Budget.WriteCount + (Publications?.Count ?? 0);
            if (writeCount > MaxWrites)
            {
                throw CreateLimitException(WriteLimitExceeded, writeCount, MaxWrites, "rows");
            }

            if (txn.Budget.ExceedsWriteLimit)
            {
                throw CreateLimitException(
                    WriteLimitExceeded, txn.Budget.WrittenBytes, ExecutionBudget.MaxWrittenBytes);
            }

            AllowMemoryFor(reply.CountTextBytes());
            Charge(0);
            return reply;
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
        catch (StorageException e)
        {
            // The wrapper keeps pcall from catching a disk failure. ScriptEngine unwraps it.
            throw new OperationCanceledException(e.Message, e);
        }
    }

    private static int ChargeInstructions(LuaCall call)
    {
        var context = call.Context;
        context._pendingNanoseconds += context._instructionsPerHook * NanosecondsPerInstruction;
        context.ChargePending();
        return call.Return();
    }

    private void ChargePending()
    {
        var steps = _pendingNanoseconds / NanosecondsPerStep;
        _pendingNanoseconds %= NanosecondsPerStep;
        Charge(steps);
    }

    private static ScriptLimitException CreateLimitException(
        string problem, long size, long limit, string unit = "bytes") =>
        new($"{CommandException.DescribeLimit(problem, size, limit, unit)}. Nothing was changed.");
}
