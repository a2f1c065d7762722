using KvStore.SystemTests.Comparison;
using KvStore.SystemTests.Namespaces;

if (args is ["compare", .. var options])
{
    return await CompareCommand.RunAsync(options);
}

if (args is ["distances", .. var counts])
{
    return await DistanceCommand.RunAsync(counts);
}

Console.Error.WriteLine($"Usage: compare {CompareCommand.Arguments} | distances {DistanceCommand.Arguments}");
return 1;
