"""DeviceProfile commands and controller.

`capture` and `comparison` implement `springtide profile`. `controller` maintains profile status in
a live cluster, executing the commands of `engine.profiles` through `api_writer`.
"""
