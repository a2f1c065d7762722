using KvStore.Tests.Simulation;

if (args is ["simulate", .. var rest])
{
    return SimulateCommand.Run(rest);
}

Console.Error.WriteLine(SimulateOptions.Usage);
return 1;
