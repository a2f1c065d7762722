namespace KvStore.Tests.Simulation;

/// <summary>The <c>simulate</c> command, which runs a range of seeds or replays one seed with a full trace.</summary>
internal sealed class SimulateCommand
{
    public const string Arguments = "[--minutes N] [--seeds N] [--seed FIRST] [--classic] [--bug NAME] [--verbose]";

    private const int DefaultSeedCount = 1000;

    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(10);

    private readonly Stopwatch _stopwatch = new();
    private readonly SimulationCounts _totals = new();
    private double _minutes; // 0 for no time limit.
    private int _seedCount; // 0 for no limit.
    private int _firstSeed = Random.Shared.Next(1 << 30);
    private InjectedBug _bug;
    private bool _isVerbose;
    private bool _isClassic;
    private TimeSpan _simulatedTime;
    private volatile bool _isCanceled;
    private long _completedCount;
    private long _failedCount;
    private long _committedEntries;
    private TimeSpan _lastProgressAt;

    /// <summary>Returns the command line that replays a seed with a full trace.</summary>
    public static string FormatReplayCommand(int seed, InjectedBug bug = InjectedBug.None)
    {
        var bugOption = bug == InjectedBug.None ? "" : $" --bug {bug}";
        return $"dotnet run --project KvStore.Tests -- simulate --seed {seed} --seeds 1{bugOption} --verbose";
    }

    /// <summary>Runs the command.</summary>
    /// <returns>The exit code: 0 if all seeds passed, and 1 if a seed failed or an argument is invalid.</returns>
    public static int Run(string[] args)
    {
        var command = new SimulateCommand();
        return command.TryParse(args) && command.RunSeeds() ? 0 : 1;
    }

    private bool TryParse(string[] args)
    {
        var remaining = new Queue<string>(args);
        while (remaining.TryDequeue(out var option))
        {
            if (option == "--verbose")
            {
                _isVerbose = true;
                continue;
            }

            if (option == "--classic")
            {
                _isClassic = true;
                continue;
            }

            var value = remaining.TryDequeue(out var next) ? next : "";
            var isValid = option switch
            {
                "--minutes" => double.TryParse(value, CultureInfo.InvariantCulture, out _minutes) && _minutes > 0,
                "--seeds" => int.TryParse(value, out _seedCount) && _seedCount > 0,
                "--seed" => int.TryParse(value, out _firstSeed) && _firstSeed >= 0,
                "--bug" => Enum.TryParse(value, ignoreCase: true, out _bug),
                _ => false,
            };
            if (!isValid)
            {
                Console.Error.WriteLine($"Invalid argument '{option} {value}'. Usage: simulate {Arguments}");
                Console.Error.WriteLine($"Bugs: {string.Join(", ", Enum.GetNames<InjectedBug>())}");
                return false;
            }
        }

        if (_seedCount == 0 && _minutes == 0)
        {
            _seedCount = DefaultSeedCount;
        }

        return true;
    }

    // Returns whether all seeds passed.
    private bool RunSeeds()
    {
        Console.CancelKeyPress += (_, e) =>
        {
            e.Cancel = true; // Finish the running seeds and print the summary.
            _isCanceled = true;
        };
        _stopwatch.Start();
        var seeds = Enumerable.InfiniteSequence(_firstSeed, 1).TakeWhile((_, startedCount) => !IsDone(startedCount));
        SeedRunner.Run(seeds, RunSeed, _isVerbose ? 1 : Environment.ProcessorCount);
        Console.WriteLine(
            $"Ran {_completedCount} seeds starting at {_firstSeed} in {_stopwatch.Elapsed.TotalSeconds:0} s: "
            + $"{_failedCount} failed. {_committedEntries} entries; {_totals}.");
        Console.WriteLine($"{_simulatedTime / Environment.CpuUsage.TotalTime:0} simulated seconds per CPU second.");
        return _failedCount == 0;
    }

    private bool IsDone(int startedCount) => _isCanceled
        || (_seedCount > 0 && startedCount >= _seedCount)
        || (_minutes > 0 && _stopwatch.Elapsed.TotalMinutes >= _minutes);

    private void RunSeed(int seed)
    {
        var plan = _isClassic ? SimulationPlan.CreateClassic(seed) : SimulationPlan.Create(seed);
        var result = Simulation.Run(plan, _bug, isTracing: _isVerbose);
        lock (_totals)
        {
            _completedCount++;
            _committedEntries += result.CommittedEntries;
            _simulatedTime += result.Duration;
            _totals.Add(result.Counts);
            if (_stopwatch.Elapsed - _lastProgressAt > ProgressInterval)
            {
                _lastProgressAt = _stopwatch.Elapsed;
                Console.WriteLine(
                    $"{_completedCount} seeds, {_failedCount} failed, {_lastProgressAt.TotalSeconds:0} s");
            }

            foreach (var line in result.Trace)
            {
                Console.WriteLine(line);
            }

            if (result.Failure is not null)
            {
                _failedCount++;
                Console.WriteLine($"Seed {seed}: {result.Failure}");
                Console.WriteLine($"  {FormatReplayCommand(seed, _bug)}{(_isClassic ? " --classic" : "")}");
            }
        }
    }
}
