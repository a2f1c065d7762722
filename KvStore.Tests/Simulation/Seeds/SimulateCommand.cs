namespace KvStore.Tests.Simulation;

/// <summary>The <c>simulate</c> command, which runs a range of seeds or replays one seed with a full trace.</summary>
internal sealed class SimulateCommand(SimulateOptions options)
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new();
    private readonly Stopwatch _stopwatch = new();
    private readonly SimulationCounts _totals = new();
    private readonly SimulationCounts _seedsByEvent = new(); // The number of seeds in which each event occurred.
    private readonly List<(SimulationPlan Plan, SimulationResult Result)> _failures = [];
    private readonly Outages _outages = new(); // The longest of each liveness phase.
    private volatile bool _isStopping;
    private long _completedCount;
    private long _committedEntries;
    private TimeSpan _simulatedTime;
    private TimeSpan _lastProgressAt;

    /// <summary>Returns the command line that replays a plan with a full trace.</summary>
    public static string FormatReplayCommand(SimulationPlan plan, InjectedBug bug = InjectedBug.None) =>
        $"dotnet run --project KvStore.Tests -- simulate {SimulateOptions.Format(plan, bug)} --verbose";

    /// <summary>Runs the command.</summary>
    /// <returns>The exit code: 0 if all seeds passed, and 1 if a seed failed or an argument is invalid.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        if (args is ["--help"])
        {
            Console.WriteLine(SimulateOptions.Usage);
            return 0;
        }

        SimulateOptions options;
        try
        {
            options = SimulateOptions.Parse(args);
        }
        catch (FormatException e)
        {
            Console.Error.WriteLine(e.Message);
            Console.Error.WriteLine(SimulateOptions.Usage);
            return 1;
        }

        var hasPassed = options.Bug == InjectedBug.None
            ? Simulate(args)
            : await MutantBuild.InvokeAsync<bool>(Simulate, [args]);
        return hasPassed ? 0 : 1;
    }

    private static bool Simulate(string[] args) => new SimulateCommand(SimulateOptions.Parse(args)).RunSeeds();

    // Returns whether all seeds passed.
    private bool RunSeeds()
    {
        Console.CancelKeyPress += (_, e) =>
        {
            e.Cancel = !_isStopping; // The first Ctrl+C finishes the running seeds and prints the summary.
            _isStopping = true;
        };
        _stopwatch.Start();
        var seeds = Enumerable.InfiniteSequence(options.FirstSeed, 1).TakeWhile((_, count) => !IsDone(count));
        SeedRunner.Run(seeds, RunSeed, options.IsVerbose ? 1 : options.ThreadCount);
        var summary = $"Ran {_completedCount} seeds starting at {options.FirstSeed} "
            + $"in {_stopwatch.Elapsed.TotalSeconds:0} s: {_failures.Count} failed. {_committedEntries} entries, "
            + $"{_simulatedTime.TotalSeconds:0} simulated seconds, "
            + $"{_simulatedTime / Environment.CpuUsage.TotalTime:0} simulated seconds per CPU second.";
        if (!options.IsVerbose)
        {
            PrintCounts();
        }

        if (options is { Shrinks: true, IsVerbose: false })
        {
            _failures.ForEach(failure => PrintShrunk(failure.Plan, failure.Result));
        }

        Console.WriteLine(_outages);
        Console.WriteLine(summary);
        return _failures.Count == 0;
    }

    private bool IsDone(int startedCount) =>
        _isStopping || startedCount >= options.SeedCount || _stopwatch.Elapsed >= options.TimeLimit;

    private void RunSeed(int seed)
    {
        if (options.CreatePlan(seed) is not { } plan)
        {
            return;
        }

        var result = Simulation.Run(plan, options.Bug, isTracing: options.IsVerbose);
        lock (_gate)
        {
            Record(seed, result);
            foreach (var line in result.Trace)
            {
                Console.WriteLine(line);
            }

            if (result.Failure is not null)
            {
                _failures.Add((plan, result));
                _isStopping |= !options.KeepsGoing;
                Console.WriteLine($"Seed {seed}: {result.Failure}");
                Console.WriteLine($"  {FormatReplayCommand(plan, options.Bug)}");
            }

            if (_stopwatch.Elapsed - _lastProgressAt > ProgressInterval)
            {
                _lastProgressAt = _stopwatch.Elapsed;
                Console.WriteLine(
                    $"{_completedCount} seeds, {_failures.Count} failed, {_lastProgressAt.TotalSeconds:0} s");
            }
        }
    }

    private void Record(int seed, SimulationResult result)
    {
        _outages.Add(seed, result);
        _completedCount++;
        _committedEntries += result.CommittedEntries;
        _simulatedTime += result.Duration;
        _totals.Add(result.Counts);
        foreach (var name in result.Counts.Names)
        {
            _seedsByEvent.Increment(name);
        }
    }

    // Lists every fault, also one that never occurred, and then the other events, the rarest first.
    private void PrintCounts()
    {
        var faults = Enum.GetValues<Fault>().Select(InjectedFault.GetCountName).ToList();
        Console.WriteLine($"{"Event",-44}{"Count",14}{"Seeds",10}");
        foreach (var name in faults.Concat(_totals.Names.Except(faults).OrderBy(_seedsByEvent.Get)))
        {
            Console.WriteLine($"{name,-44}{_totals.Get(name),14}{_seedsByEvent.Get(name),10}");
        }
    }

    private void PrintShrunk(SimulationPlan plan, SimulationResult result)
    {
        Console.WriteLine($"Shrinking seed {plan.Seed}, which has {plan}");
        var (smallest, failure) = new Shrinker(plan, result, options.Bug).Shrink();
        Console.WriteLine($"The failure needs {failure.Faults.Count} of its {plan.Schedule.Count} faults:");
        foreach (var fault in failure.Faults)
        {
            Console.WriteLine($"  {fault}");
        }

        Console.WriteLine($"  {"",4} at {failure.Duration.TotalSeconds,4:0.0} s: {failure.Failure}");
        Console.WriteLine($"  {FormatReplayCommand(smallest, options.Bug)}");
    }
}
