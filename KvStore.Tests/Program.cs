using KvStore.Tests.Model;
using KvStore.Tests.Simulation;

if (args is ["simulate", .. var rest])
{
    return await SimulateCommand.RunAsync(rest);
}

if (args is ["model", .. var bounds])
{
    return ModelCommand.Run(bounds);
}

Console.Error.WriteLine(SimulateOptions.Usage);
Console.Error.WriteLine(ModelCommand.Usage);
return 1;
