namespace KvStore.Tests.Simulation;

/// <summary>The options of the <c>simulate</c> command.</summary>
internal sealed class SimulateOptions
{
    public const string Usage = """
        Usage: dotnet run --project KvStore.Tests -- simulate [options]

          --seed FIRST     The first seed. The default is random.
          --seeds N        The number of seeds. The default is 1000, or no limit with --minutes.
          --minutes N      The time after which no further seed starts.
          --threads N      The number of seeds that run at once. The default is one per processor.
          --nodes N        Skips the seeds with another initial cluster size.
          --with NAME      Skips the seeds that do not enable this fault or workload. Can be repeated.
          --classic        Runs six nodes under a fixed mix of faults and workloads, to compare speed.
          --shards         Runs two or three small shards, between which slots keep moving.
          --disasters      Runs such shards while they are lost, restored and replaced, and old ones return.
          --bug NAME       Injects a bug into the product.
          --keep-going     Continues after a failure.
          --no-shrink      Reports a failure without reducing it to its essential faults.
          --faults LIST    Injects only the faults with these numbers, such as 3,17, or none.
          --timing N       Varies the latencies, timeouts and requests of a seed, but not its faults.
          --verbose        Prints every fault and log message.
        """;

    private const int DefaultSeedCount = 1000;

    private readonly List<Func<SimulationPlan, bool>> _filters = [];
    private Func<int, SimulationPlan> _createPlan = SimulationPlan.Create;
    private HashSet<int>? _faultNumbers;
    private int _timing;

    public int FirstSeed { get; private set; } = Random.Shared.Next(1 << 30);

    /// <summary>The number of seeds, including skipped ones; null for no limit.</summary>
    public int? SeedCount { get; private set; }

    /// <summary>The time after which no further seed starts; null for no limit.</summary>
    public TimeSpan? TimeLimit { get; private set; }

    public int ThreadCount { get; private set; } = Environment.ProcessorCount;

    public InjectedBug Bug { get; private set; }

    public bool KeepsGoing { get; private set; }

    public bool Shrinks { get; private set; } = true;

    public bool IsVerbose { get; private set; }

    /// <exception cref="FormatException">An option or its value is invalid.</exception>
    public static SimulateOptions Parse(IEnumerable<string> args)
    {
        var options = new SimulateOptions();
        var remaining = new Queue<string>(args);
        while (remaining.TryDequeue(out var option))
        {
            options.Set(option, remaining);
        }

        options.SeedCount ??= options.TimeLimit is null ? DefaultSeedCount : null;
        return options;
    }

    /// <summary>Returns the options that run exactly this plan.</summary>
    public static string Format(SimulationPlan plan, InjectedBug bug)
    {
        var complete = plan.IsClassic ? SimulationPlan.CreateClassic(plan.Seed)
            : plan.HasDisasters ? plan
            : plan.ShardCount > 1 ? SimulationPlan.CreateSharded(plan.Seed)
            : SimulationPlan.Create(plan.Seed);
        var numbers = plan.Schedule.Count == 0 ? "none" : string.Join(',', plan.Schedule.Select(fault => fault.Number));
        return $"--seed {plan.Seed} --seeds 1"
            + (plan.IsClassic ? " --classic" : plan.ShardCount > 1 ? " --shards" : "")
            + (plan.HasDisasters ? " --disasters" : "")
            + (bug == InjectedBug.None ? "" : $" --bug {bug}")
            + (plan.Schedule.Count == complete.Schedule.Count ? "" : $" --faults {numbers}")
            + (plan.Timing == 0 ? "" : $" --timing {plan.Timing}");
    }

    /// <summary>Returns the plan for a seed; null if the seed is to be skipped.</summary>
    public SimulationPlan? CreatePlan(int seed)
    {
        var plan = _createPlan(seed);
        var schedule = plan.Schedule.Where(fault => _faultNumbers?.Contains(fault.Number) ?? true);
        return _filters.TrueForAll(filter => filter(plan))
            ? plan with { Schedule = [.. schedule], Timing = _timing }
            : null;
    }

    private static int ParseInteger(string option, string value, int min, int max = int.MaxValue) =>
        int.TryParse(value, CultureInfo.InvariantCulture, out var number) && number >= min && number <= max
            ? number
            : throw new FormatException($"{option} takes whole numbers from {min} to {max}, not '{value}'.");

    private static T? FindName<T>(string name)
        where T : struct, Enum => Enum.GetNames<T>().Contains(name, StringComparer.OrdinalIgnoreCase)
            ? Enum.Parse<T>(name, ignoreCase: true)
            : null;

    private static string ListNames<T>()
        where T : struct, Enum => string.Join(", ", Enum.GetNames<T>());

    private static Func<SimulationPlan, bool> ParseFilter(string name)
    {
        if (FindName<Fault>(name) is { } fault)
        {
            return plan => plan.Faults.Contains(fault);
        }

        var workload = FindName<Workload>(name) ?? throw new FormatException(
            $"--with takes a fault ({ListNames<Fault>()}) or a workload ({ListNames<Workload>()}), not '{name}'.");
        return plan => plan.Workloads.Contains(workload);
    }

    private void Set(string option, Queue<string> remaining)
    {
        switch (option)
        {
            case "--seed":
                FirstSeed = ParseInteger(option, NextValue(), min: 0);
                break;
            case "--seeds":
                SeedCount = ParseInteger(option, NextValue(), min: 1);
                break;
            case "--minutes":
                TimeLimit = double.TryParse(NextValue(), CultureInfo.InvariantCulture, out var minutes) && minutes > 0
                    ? TimeSpan.FromMinutes(minutes)
                    : throw new FormatException("--minutes takes a positive number.");
                break;
            case "--threads":
                ThreadCount = ParseInteger(option, NextValue(), min: 1);
                break;
            case "--nodes":
                var count = ParseInteger(option, NextValue(), SimulationPlan.MinNodeCount, SimulationPlan.MaxNodeCount);
                _filters.Add(plan => plan.NodeCount == count);
                break;
            case "--with":
                _filters.Add(ParseFilter(NextValue()));
                break;
            case "--classic":
                _createPlan = SimulationPlan.CreateClassic;
                break;
            case "--shards":
                _createPlan = SimulationPlan.CreateSharded;
                break;
            case "--disasters":
                _createPlan = SimulationPlan.CreateDisasters;
                break;
            case "--bug":
                Bug = FindName<InjectedBug>(NextValue())
                    ?? throw new FormatException($"--bug takes one of {ListNames<InjectedBug>()}.");
                break;
            case "--keep-going":
                KeepsGoing = true;
                break;
            case "--no-shrink":
                Shrinks = false;
                break;
            case "--faults":
                var numbers = NextValue().Split(',').Where(number => number != "none");
                _faultNumbers = [.. numbers.Select(number => ParseInteger(option, number, min: 1))];
                break;
            case "--timing":
                _timing = ParseInteger(option, NextValue(), min: 0);
                break;
            case "--verbose":
                IsVerbose = true;
                break;
            default:
                throw new FormatException($"There is no option '{option}'.");
        }

        string NextValue() => remaining.TryDequeue(out var value) ? value : "";
    }
}
