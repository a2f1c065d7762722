using KvStore.Tests;
using KvStore.Tests.Fuzz;
using KvStore.Tests.Model;
using KvStore.Tests.Simulation;

if (TestRunner.Handles(args))
{
    var testOptions = Speed.AddDefaultFilter(args);
    return await TestRunner.RunAsync(testOptions, SelfRegisteredExtensions.AddSelfRegisteredExtensions);
}

if (args is ["simulate", .. var rest])
{
    return await SimulateCommand.RunAsync(rest);
}

if (args is ["model", .. var bounds])
{
    return ModelCommand.Run(bounds);
}

if (args is ["fuzz", .. var options])
{
    return await FuzzCommand.RunAsync(options);
}

Console.Error.WriteLine(SimulateOptions.Usage);
Console.Error.WriteLine(ModelCommand.Usage);
Console.Error.WriteLine(FuzzCommand.Usage);
return 1;
