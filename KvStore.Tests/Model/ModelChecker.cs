namespace KvStore.Tests.Model;

/// <param name="States">The distinct states that were reached, up to the names of the nodes.</param>
/// <param name="CommittedSizes">The numbers of voters that a committed configuration had in some state.</param>
/// <param name="Counterexample">A shortest list of steps that ends with a violation; null if there is none.</param>
internal sealed record CheckResult(int States, SortedSet<int> CommittedSizes, string? Counterexample);

/// <summary>Visits every state of the <see cref="Protocol"/> within given bounds, breadth first.</summary>
internal static class ModelChecker
{
    /// <param name="only">The guarantee to check; null for all of them.</param>
    public static CheckResult Check(Bounds bounds, ModelBug bug = ModelBug.None, Guarantee? only = null)
    {
        var guarantees = only is null ? Enum.GetValues<Guarantee>() : [only.Value];
        var protocol = new Protocol(bounds.Nodes, bug, describesSteps: false);
        var initial = State.Initial(bounds); // It has no leader, and so violates nothing.
        var seen = new StateSet(bounds.Nodes);
        seen.Add(initial);
        SortedSet<int> sizes = [];
        var queue = new Queue<(State State, Path? Path)>([(initial, null)]);
        while (queue.TryDequeue(out var current))
        {
            if (!current.State.Committed.Config.IsJoint)
            {
                sizes.Add(current.State.Committed.Config.NewHalf.Count);
            }

            var number = -1;
            foreach (var step in protocol.GetSteps(current.State))
            {
                number++;
                if (!seen.Add(step.Next))
                {
                    continue;
                }

                var path = new Path(current.Path, number);
                foreach (var guarantee in guarantees)
                {
                    if (protocol.FindViolation(step.Next, guarantee) is not null)
                    {
                        var describing = new Protocol(bounds.Nodes, bug, describesSteps: true);
                        return new CheckResult(seen.Count, sizes, Replay(describing, initial, path, guarantee));
                    }
                }

                queue.Enqueue((step.Next, path));
            }
        }

        return new CheckResult(seen.Count, sizes, Counterexample: null);
    }

    private static string Replay(Protocol protocol, State state, Path? path, Guarantee violated)
    {
        var numbers = new Stack<int>();
        for (; path is not null; path = path.Previous)
        {
            numbers.Push(path.StepNumber);
        }

        var text = "";
        foreach (var number in numbers)
        {
            var step = protocol.GetSteps(state).ElementAt(number);
            text += $"{step.Description}\n";
            state = step.Next;
        }

        var violation = protocol.FindViolation(state, violated)
            ?? throw new UnreachableException("The steps do not lead to the violation again.");
        return $"{text}{violated} is violated: {violation}";
    }

    // The steps that lead to a state, as their positions in the lists of possible steps.
    private sealed record Path(Path? Previous, int StepNumber);
}
