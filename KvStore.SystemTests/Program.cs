using KvStore.SystemTests.Comparison;
using KvStore.SystemTests.Kubernetes;
using KvStore.SystemTests.Namespaces;
using KvStore.SystemTests.Suite;

if (TestRunner.Handles(args))
{
    return await TestRunner.RunAsync(args, KvStore.SystemTests.SelfRegisteredExtensions.AddSelfRegisteredExtensions);
}

// Long runs that are started by hand.
switch (args)
{
    case ["compare", .. var rest]:
        return await CompareCommand.RunAsync(rest);
    case ["distances", .. var rest]:
        return await DistanceCommand.RunAsync(rest);
    case ["kubernetes"]:
        return await PauseCommand.RunAsync();
    case [WritersCommand.Name, var primaryHost, var sentinelHost]:
        return await WritersCommand.RunAsync(primaryHost, sentinelHost);
    case ["search-replies", .. var rest]:
        return await SearchRepliesCommand.RunAsync(rest);
    case ["suite", .. var rest]:
        return await SuiteCommand.RunAsync(rest);
    default:
        Console.Error.WriteLine(
            $"Usage: compare {CompareCommand.Arguments} | distances {DistanceCommand.Arguments} "
            + $"| kubernetes | search-replies {SearchRepliesCommand.Arguments} | suite {SuiteCommand.Arguments}");
        return 1;
}
